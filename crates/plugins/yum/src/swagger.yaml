swagger: "2.0"
info:
  title: Yum Repository Management API
  version: "1.0.0"
  description: Manages RPM repositories.
basePath: /artifacts/yum/api/v1
consumes:
  - application/json; charset=utf-8
produces:
  - application/json; charset=utf-8
paths:
  /repository:
    post:
      operationId: CreateRepository
      summary: Create a repository. Pushing creates it, too.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/PropertiesRequest"}
      responses:
        200: {description: Created, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
    get:
      operationId: GetRepository
      summary: Get the properties of a repository.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/RepositoryRequest"}
      responses:
        200: {description: Its properties, schema: {$ref: "#/definitions/PropertiesResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
    put:
      operationId: UpdateRepository
      summary: Change properties of a repository. Absent ones stay as they are.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/PropertiesRequest"}
      responses:
        200: {description: Changed, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
    delete:
      operationId: DeleteRepository
      summary: Delete a repository. It must be empty, unless delete_packages is set.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/DeleteRepositoryRequest"}
      responses:
        200: {description: Deleted, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/sync:
    get:
      operationId: SyncRepository
      summary: Sync a mirror.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/SyncRequest"}
      responses:
        200: {description: Started; finished if wait is set, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/sync:url:
    get:
      operationId: SyncRepositoryWithURL
      summary: Sync a mirror from another upstream, once.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/SyncUrlRequest"}
      responses:
        200: {description: Started; finished if wait is set, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/sync:status:
    get:
      operationId: GetRepositorySyncStatus
      summary: Get the progress of the current sync, or the result of the last one.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/RepositoryRequest"}
      responses:
        200: {description: The sync, schema: {$ref: "#/definitions/SyncStatusResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/logs:
    get:
      operationId: ListRepositoryLogs
      summary: List what was pushed to a repository but skipped, and why.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/ListRequest"}
      responses:
        200: {description: The entries of the log, schema: {$ref: "#/definitions/ListRepositoryLogsResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/package:
    get:
      operationId: GetRepositoryPackage
      summary: Describe the package whose file has a digest.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/IdRequest"}
      responses:
        200: {description: The package, schema: {$ref: "#/definitions/RepositoryPackageResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
    delete:
      operationId: RemoveRepositoryPackage
      summary: Remove the package whose file has a digest. Answers once clients no longer find it.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/IdRequest"}
      responses:
        200: {description: Deleted, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/package:bytag:
    get:
      operationId: GetRepositoryPackageByTag
      summary: Describe the package with a tag.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/TagRequest"}
      responses:
        200: {description: The package, schema: {$ref: "#/definitions/RepositoryPackageResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
    delete:
      operationId: RemoveRepositoryPackageByTag
      summary: Remove the package with a tag. Answers once clients no longer find it.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/TagRequest"}
      responses:
        200: {description: Deleted, schema: {$ref: "#/definitions/Empty"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
  /repository/package:list:
    get:
      operationId: ListRepositoryPackages
      summary: List the packages of a repository, ordered by file name.
      parameters:
        - name: body
          in: body
          schema: {$ref: "#/definitions/ListRequest"}
      responses:
        200: {description: The packages, schema: {$ref: "#/definitions/ListRepositoryPackagesResponse"}}
        default: {description: Error, schema: {$ref: "#/definitions/Error"}}
definitions:
  Empty:
    type: object
  RepositoryRequest:
    type: object
    required: [repository]
    properties:
      repository: {type: string, example: artifacts/yum/epel/9}
  Properties:
    type: object
    properties:
      mirror: {type: boolean}
      mirror_urls: {type: array, items: {type: string}, description: "base URLs, metalinks or lists of mirrors"}
      gpg_key: {type: string, format: byte, description: armoured public keys; packages must be signed with one of them}
      signed_metadata: {type: boolean, description: "whether a mirror's repomd.xml must be signed, too; if unset or null, it must be once it has been"}
      sync_every_seconds: {type: integer, description: "how long after a sync the next begins; 0 for no schedule"}
      max_delete_percent: {type: integer, description: "the share that a sync may delete without confirmation; 50 if unset"}
      skip_unreadable: {type: boolean, description: "whether syncs go on without what they cannot read"}
      replace_packages: {type: boolean, description: "whether an upload may replace a published package"}
      compression: {type: string, enum: [gzip, zstd]}
  PropertiesRequest:
    type: object
    required: [repository, properties]
    properties:
      repository: {type: string}
      properties: {$ref: "#/definitions/Properties"}
      force:
        type: boolean
        description: lets a repository with packages become a mirror; with gpg_key, replaces unreadable properties
  PropertiesResponse:
    type: object
    properties:
      properties: {$ref: "#/definitions/Properties"}
  SyncRequest:
    type: object
    required: [repository]
    properties:
      repository: {type: string}
      wait: {type: boolean, description: whether the answer waits until the sync has ended}
      allow_deletions: {type: boolean, description: "confirms that this sync may delete any share"}
      skip_unreadable: {type: boolean, description: "whether this sync goes on without what it cannot read"}
  SyncUrlRequest:
    type: object
    required: [repository, mirror_url]
    properties:
      repository: {type: string}
      mirror_url: {type: string, description: may contain a user and a password}
      wait: {type: boolean}
      allow_deletions: {type: boolean, description: "confirms that this sync may delete any share"}
      skip_unreadable: {type: boolean, description: "whether this sync goes on without what it cannot read"}
  SyncStatusResponse:
    type: object
    properties:
      sync_status:
        type: object
        properties:
          syncing: {type: boolean}
          start_time: {type: string}
          end_time: {type: string}
          success_time: {type: string, description: "end of the last sync that succeeded, whose state clients see"}
          total_packages: {type: integer, description: packages of the upstream}
          synced_packages: {type: integer, description: packages stored here}
          sync_error: {type: string, description: why the last sync failed}
          skipped_count: {type: integer, description: "files that the last successful sync could not read"}
          skipped: {type: array, items: {type: string}, description: "the first 100 of them, with the reasons"}
          partly_published: {type: boolean, description: "whether clients may see parts of two states"}
  DeleteRepositoryRequest:
    type: object
    required: [repository]
    properties:
      repository: {type: string, example: artifacts/yum/epel/9}
      delete_packages: {type: boolean}
  IdRequest:
    type: object
    required: [repository, id]
    properties:
      repository: {type: string}
      id: {type: string, description: SHA-256 of the package's file in hex}
  TagRequest:
    type: object
    required: [repository, tag]
    properties:
      repository: {type: string}
      tag: {type: string, description: md5 of the file's name in hex}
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
  RepositoryPackage:
    type: object
    properties:
      tag: {type: string}
      id: {type: string, description: SHA-256 of the file in hex}
      name: {type: string}
      upload_time: {type: string, example: 2024-06-01 12:00:00 UTC}
      build_time: {type: string}
      size: {type: integer, format: int64, description: total size of the installed files in bytes}
      architecture: {type: string}
      source_rpm: {type: string}
      version: {type: string}
      release: {type: string}
      groups: {type: string}
      license: {type: string}
      vendor: {type: string}
      summary: {type: string}
      description: {type: string}
      verified: {type: boolean, description: whether its signature was checked}
      gpg_signature: {type: string}
  RepositoryPackageResponse:
    type: object
    properties:
      repository_packages: {$ref: "#/definitions/RepositoryPackage"}
  ListRepositoryPackagesResponse:
    type: object
    properties:
      repository_packages: {type: array, items: {$ref: "#/definitions/RepositoryPackage"}}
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
