swagger: "2.0"
info:
  title: Gossamer mirror plugin
  version: 1.0.0
  description: The parameters of every call, also of GET and DELETE, are one JSON body.
basePath: /artifacts/mirror/api/v1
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
    put:
      summary: Changes the given properties
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, properties: {type: object}, force: {type: boolean}}}}
      responses: {"200": {description: Done}}
    delete:
      summary: Deletes it
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, delete_files: {type: boolean}}}}
      responses: {"200": {description: Done}}
  "/repository/sync":
    get:
      summary: Starts a sync
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, wait: {type: boolean}, allow_deletions: {type: boolean}, skip_unreadable: {type: boolean}}}}
      responses: {"200": {description: Done}}
  "/repository/sync:config":
    get:
      summary: Starts a sync from other upstreams
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, mirror_configs: {type: array, items: {}}, web_config: {type: object}, wait: {type: boolean}, allow_deletions: {type: boolean}, skip_unreadable: {type: boolean}}}}
      responses: {"200": {description: Done}}
  "/repository/sync:status":
    get:
      summary: Returns sync_status
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/sync:plan":
    get:
      summary: Returns sync_plan, what a sync would add and remove
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/generate:web":
    get:
      summary: Succeeds, since pages are always current
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/logs":
    get:
      summary: Returns logs
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, page: {type: object}}}}
      responses: {"200": {description: Done}}
  "/repository/file:list":
    get:
      summary: Returns repository_files
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, page: {type: object}}}}
      responses: {"200": {description: Done}}
  "/repository/file:count":
    get:
      summary: Returns count
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/file":
    get:
      summary: Returns repository_file
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, file: {type: string}}}}
      responses: {"200": {description: Done}}
    delete:
      summary: Deletes a file
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, file: {type: string}}}}
      responses: {"200": {description: Done}}
  "/repository/file:mode":
    delete:
      summary: Deletes the files with a mode
      parameters:
        - {name: body, in: body, schema: {type: object, required: [repository], properties: {repository: {type: string}, mode: {type: integer}}}}
      responses: {"200": {description: Done}}
