swagger: "2.0"
info:
  title: Gossamer ostree plugin
  version: 1.0.0
  description: The parameters of every call, also of GET and DELETE, are one JSON body.
basePath: /artifacts/ostree/api/v1
consumes: [application/json]
produces: [application/json]
paths:
  "/repository":
    post:
      summary: Creates a repository
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, properties: {type: object}}}}
      responses: {"200": {description: Done}}
    get:
      summary: Returns its properties
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
    delete:
      summary: Deletes it
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"202": {description: Done}}
  "/repository/push":
    post:
      summary: Publishes the files below incoming/{id}/ together; files is their number
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository, properties], properties: {repository: {type: string}, properties: {type: object, required: [id, files], properties: {id: {type: string}, files: {type: integer}}}}}}
      responses: {"200": {description: Done}}
  "/repository/refs":
    get:
      summary: Returns refs
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/remote":
    post:
      summary: Adds a remote
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, properties: {type: object}}}}
      responses: {"200": {description: Done}}
    put:
      summary: Replaces or adds a remote
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, remote_name: {type: string}, properties: {type: object}}}}
      responses: {"200": {description: Done}}
    delete:
      summary: Deletes a remote
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, remote_name: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/summary":
    post:
      summary: Writes the summary anew from the refs
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/sync":
    post:
      summary: Starts a sync
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, properties: {type: object}}}}
      responses: {"202": {description: Done}}
    get:
      summary: Returns sync_status
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
