swagger: "2.0"
info:
  title: static.Static
  version: "1.0"
  description: Manages repositories of static files.
basePath: /artifacts/static/api/v1
consumes:
  - application/json; charset=utf-8
produces:
  - application/json; charset=utf-8
paths:
  /repository:
    delete:
      operationId: DeleteRepository
      summary: Delete a repository. It must be empty, unless delete_files is set.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/DeleteRepositoryRequest"}
      responses:
        200: {description: Deleted, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/logs:
    get:
      operationId: ListRepositoryLogs
      summary: List the log of a repository.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/ListRequest"}
      responses:
        200: {description: The entries of the log, schema: {$ref: "#/definitions/ListRepositoryLogsResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/file:
    delete:
      operationId: RemoveRepositoryFile
      summary: Remove a file. Answers once it is no longer listed.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/TagRequest"}
      responses:
        200: {description: Deleted, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/file:bytag:
    get:
      operationId: GetRepositoryFileByTag
      summary: Describe the file with a tag.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/TagRequest"}
      responses:
        200: {description: The file, schema: {$ref: "#/definitions/RepositoryFileResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/file:byname:
    get:
      operationId: GetRepositoryFileByName
      summary: Describe the file with a name.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/NameRequest"}
      responses:
        200: {description: The file, schema: {$ref: "#/definitions/RepositoryFileResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/file:list:
    get:
      operationId: ListRepositoryFiles
      summary: List the files of a repository, ordered by name.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/ListRequest"}
      responses:
        200: {description: The files, schema: {$ref: "#/definitions/ListRepositoryFilesResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
definitions:
  Empty:
    type: object
  DeleteRepositoryRequest:
    type: object
    required: [repository]
    properties:
      repository: {type: string, example: artifacts/static/docs}
      delete_files: {type: boolean}
  TagRequest:
    type: object
    required: [repository, tag]
    properties:
      repository: {type: string}
      tag: {type: string, description: md5 of the file's name in hex}
  NameRequest:
    type: object
    required: [repository, name]
    properties:
      repository: {type: string}
      name: {type: string}
  ListRequest:
    type: object
    required: [repository]
    properties:
      repository: {type: string}
      page: {$ref: "#/definitions/Page"}
  Page:
    type: object
    properties:
      Size: {type: integer, description: maximum number of entries}
      Token: {type: string, description: next_page_token of the previous page}
  RepositoryFile:
    type: object
    properties:
      tag: {type: string}
      id: {type: string, description: SHA-256 of the content in hex}
      name: {type: string}
      upload_time: {type: string, example: 2024-06-01 12:00:00 UTC}
      size: {type: integer, format: int64}
  RepositoryFileResponse:
    type: object
    properties:
      repository_file: {$ref: "#/definitions/RepositoryFile"}
  ListRepositoryFilesResponse:
    type: object
    properties:
      repository_files: {type: array, items: {$ref: "#/definitions/RepositoryFile"}}
      next_page_token: {type: string, description: present if there may be more}
  RepositoryLog:
    type: object
    properties:
      level: {type: string}
      date: {type: string}
      message: {type: string}
  ListRepositoryLogsResponse:
    type: object
    properties:
      logs: {type: array, items: {$ref: "#/definitions/RepositoryLog"}}
      next_page_token: {type: string, description: present if there may be more}
  Error:
    type: object
    properties:
      error:
        type: object
        properties:
          code: {type: string}
          message: {type: string}
