openapi: 3.1.0
info:
  title: Paddock template center
  description: Builds artifacts from images, stores them and serves them to hosts. This API is for the other roles, not for users.
  version: "1"
paths:
  /cube/template/artifact/download:
    get:
      operationId: getCubeTemplateArtifactDownload
      tags:
        - artifacts
      summary: Download an artifact or a byte range of it. Also supports HEAD.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if not sent in a header
          required: false
          schema:
            type: string
        - name: Range
          in: header
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema: {}
        "206":
          description: Partial Content
          content:
            application/octet-stream:
              schema: {}
        "302":
          description: Found
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - artifactToken: []
  /cube/template/artifact/manifest:
    get:
      operationId: getCubeTemplateArtifactManifest
      tags:
        - artifacts
      summary: Get an artifact's chunk manifest.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if not sent in a header
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - artifactToken: []
  /cube/template/compat:
    get:
      operationId: getCubeTemplateCompat
      tags:
        - artifacts
      summary: Report which templates are out of date.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CompatAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    post:
      operationId: postCubeTemplateCompat
      tags:
        - artifacts
      summary: Rescan hosts, or adopt the current guest version for a template that has none recorded.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CompatRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CompatActionAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /health:
    get:
      operationId: getHealth
      tags:
        - health
      summary: "Health check: 200 if builds can run, otherwise 503 with the cause."
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        "503":
          description: Service Unavailable
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /metrics:
    get:
      operationId: getMetrics
      tags:
        - health
      summary: Metrics in the Prometheus text format.
      responses:
        "200":
          description: OK
          content:
            text/plain:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /openapi.yaml:
    get:
      operationId: getOpenapiYaml
      tags:
        - health
      summary: This document.
      responses:
        "200":
          description: OK
          content:
            application/yaml:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /tc/api/v1/artifact/delete:
    post:
      operationId: postTcApiV1ArtifactDelete
      tags:
        - artifacts
      summary: Delete the data and record of an artifact that the master has released.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/migrate:
    post:
      operationId: postTcApiV1ArtifactMigrate
      tags:
        - artifacts
      summary: Copy an artifact's data to the configured store.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCArtifactRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/receipt:
    get:
      operationId: getTcApiV1ArtifactReceipt
      tags:
        - artifacts
      summary: Get the receipt that lists an artifact's inputs.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/stat:
    get:
      operationId: getTcApiV1ArtifactStat
      tags:
        - artifacts
      summary: Check whether an artifact's data exists.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: verify
          in: query
          description: "true: read all of the data and verify it"
          required: false
          schema:
            type: boolean
        - name: depth
          in: query
          description: "chunks: check that every chunk exists; readable: the same, unless a costly check has succeeded within an hour"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/upload:
    post:
      operationId: postTcApiV1ArtifactUpload
      tags:
        - artifacts
      summary: Upload an artifact's data as a form with artifact_id, an optional receipt, and file.
      requestBody:
        required: true
        content:
          multipart/form-data:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/build:
    post:
      operationId: postTcApiV1Build
      tags:
        - artifacts
      summary: Queue a job for building.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCBuildRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/export:
    get:
      operationId: getTcApiV1Export
      tags:
        - artifacts
      summary: Download a template as an image archive.
      parameters:
        - name: template_id
          in: query
          required: true
          schema:
            type: string
        - name: name
          in: query
          description: the image's name in the archive
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/x-tar:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/image/resolve:
    post:
      operationId: postTcApiV1ImageResolve
      tags:
        - artifacts
      summary: Look up an image in its registry for a tenant.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCImageRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCImageResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/upload:
    get:
      operationId: getTcApiV1Upload
      tags:
        - artifacts
      summary: Describe a tenant's upload and restart its time to live.
      parameters:
        - name: ref
          in: query
          required: true
          schema:
            type: string
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    put:
      operationId: putTcApiV1Upload
      tags:
        - artifacts
      summary: Store an upload for a tenant.
      parameters:
        - name: ref
          in: query
          required: true
          schema:
            type: string
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/upload/limits:
    get:
      operationId: getTcApiV1UploadLimits
      tags:
        - artifacts
      summary: Get the limits of a tenant's uploads.
      parameters:
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadLimits"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
components:
  schemas:
    BuildSpec:
      type: object
      properties:
        dockerfile:
          type: string
        target:
          type: string
        args:
          type: object
          additionalProperties:
            type: string
        context:
          type: array
          items:
            type: string
        whole_context:
          type: boolean
        from:
          type: string
        steps:
          type: array
          items:
            $ref: "#/components/schemas/BuildStep"
        start_command:
          type: string
        ready_command:
          type: string
        no_cache:
          type: boolean
        registry:
          type: string
        network:
          $ref: "#/components/schemas/NetworkConfig"
        cpu:
          type: string
        memory:
          type: string
        disk:
          type: string
        debug_seconds:
          type: integer
          format: int64
    BuildStep:
      type: object
      properties:
        type:
          type: string
        args:
          type: array
          items:
            type: string
        upload:
          type: string
        force:
          type: boolean
      required:
        - type
        - args
    Capabilities:
      type: object
      properties:
        add:
          type: array
          items:
            type: string
        drop:
          type: array
          items:
            type: string
        add_ambient:
          type: array
          items:
            type: string
        runsc_only:
          type: boolean
        microvm_only:
          type: boolean
    CompatActionAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        updated:
          type: integer
      required:
        - requestID
        - ret
        - updated
    CompatAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          $ref: "#/components/schemas/CompatReport"
      required:
        - requestID
        - ret
        - data
    CompatNode:
      type: object
      properties:
        node_id:
          type: string
        node_ip:
          type: string
        compat_status:
          type: string
        bound_guest_image_version:
          type: string
        current_guest_image_version:
          type: string
        current_agent_version:
          type: string
      required:
        - node_id
        - compat_status
    CompatReport:
      type: object
      properties:
        summary:
          $ref: "#/components/schemas/CompatSummary"
        templates:
          type: array
          items:
            $ref: "#/components/schemas/CompatTemplate"
      required:
        - summary
        - templates
    CompatRequest:
      type: object
      properties:
        requestID:
          type: string
        action:
          type: string
        template_id:
          type: string
        node_ids:
          type: array
          items:
            type: string
        all_nodes:
          type: boolean
      required:
        - action
    CompatSummary:
      type: object
      properties:
        stale_templates:
          type: integer
        stale_replicas:
          type: integer
        affected_nodes:
          type: integer
        missing_replicas:
          type: integer
        unknown_replicas:
          type: integer
      required:
        - stale_templates
        - stale_replicas
        - affected_nodes
        - missing_replicas
        - unknown_replicas
    CompatTemplate:
      type: object
      properties:
        template_id:
          type: string
        instance_type:
          type: string
        overall:
          type: string
        nodes:
          type: array
          items:
            $ref: "#/components/schemas/CompatNode"
      required:
        - template_id
        - instance_type
        - overall
        - nodes
    ContainerOverride:
      type: object
      properties:
        command:
          type: array
          items:
            type: string
        args:
          type: array
          items:
            type: string
        working_dir:
          type: string
        envs:
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          $ref: "#/components/schemas/Quantity"
        probe:
          $ref: "#/components/schemas/Probe"
        dns_config:
          $ref: "#/components/schemas/DNSConfig"
        security_context:
          $ref: "#/components/schemas/SecurityContext"
        r_limit:
          $ref: "#/components/schemas/RLimit"
        annotations:
          type: object
          additionalProperties:
            type: string
        volume_mounts:
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
        max_resources:
          $ref: "#/components/schemas/Limit"
    DNSConfig:
      type: object
      properties:
        servers:
          type: array
          items:
            type: string
        searches:
          type: array
          items:
            type: string
        options:
          type: array
          items:
            type: string
    Detail:
      type: object
      properties:
        code:
          type: string
        message:
          type: string
        cause:
          type: string
        remedy:
          type: string
        retryable:
          type: boolean
      required:
        - code
        - message
        - cause
        - remedy
        - retryable
    Envelope:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
    ExecProbe:
      type: object
      properties:
        command:
          type: array
          items:
            type: string
      required:
        - command
    FromImageRequest:
      type: object
      properties:
        requestID:
          type: string
        source_image_ref:
          type: string
        registry_username:
          type: string
        registry_password:
          type: string
        alias:
          type: string
        display_name:
          type: string
        instance_type:
          type: string
        driver:
          type: string
        network_type:
          type: string
        writable_layer_size:
          type: string
        exposed_ports:
          type: array
          items:
            type: integer
        distribution_scope:
          type: array
          items:
            type: string
        distribution:
          type: string
        container_overrides:
          $ref: "#/components/schemas/ContainerOverride"
        priority:
          type: integer
        envd_sha256:
          type: string
        with_cube_ca:
          type: boolean
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          $ref: "#/components/schemas/NetworkConfig"
        backend:
          type: string
        enable_ivshmem:
          type: boolean
        template_id:
          type: string
        wait:
          type: boolean
        build:
          $ref: "#/components/schemas/BuildSpec"
      required:
        - source_image_ref
    HTTPGetProbe:
      type: object
      properties:
        port:
          type: integer
        path:
          type: string
        host:
          type: string
        http_headers:
          type: array
          items:
            $ref: "#/components/schemas/NameValue"
      required:
        - port
    InjectRule:
      type: object
      properties:
        domain:
          type: string
        header:
          type: string
        value:
          type: string
        methods:
          type: array
          items:
            type: string
        paths:
          type: array
          items:
            type: string
      required:
        - domain
        - header
        - value
    IntValue:
      type: object
      properties:
        value:
          type: integer
          format: int64
      required:
        - value
    KeyValue:
      type: object
      properties:
        key:
          type: string
        value:
          type: string
      required:
        - key
        - value
    Limit:
      type: object
      properties:
        cpu:
          type: string
        mem:
          type: string
    NameValue:
      type: object
      properties:
        name:
          type: string
        value:
          type: string
      required:
        - name
        - value
    NetworkConfig:
      type: object
      properties:
        allowInternetAccess:
          type: boolean
        allowOut:
          type: array
          items:
            type: string
        denyOut:
          type: array
          items:
            type: string
        inject:
          type: array
          items:
            $ref: "#/components/schemas/InjectRule"
        rules:
          type: array
          items: {}
        allowPublicTraffic:
          type: boolean
        maskRequestHost:
          type: string
    Probe:
      type: object
      properties:
        probe_handler:
          $ref: "#/components/schemas/ProbeHandler"
        initial_delay_ms:
          type: integer
          format: int64
        initial_delay_seconds:
          type: integer
          format: int64
        timeout_ms:
          type: integer
          format: int64
        timeout_seconds:
          type: integer
          format: int64
        period_ms:
          type: integer
          format: int64
        probe_timeout_ms:
          type: integer
          format: int64
        success_threshold:
          type: integer
        failure_threshold:
          type: integer
      required:
        - probe_handler
    ProbeHandler:
      type: object
      properties:
        http_get:
          $ref: "#/components/schemas/HTTPGetProbe"
        tcp_socket:
          $ref: "#/components/schemas/TCPSocketProbe"
        exec:
          $ref: "#/components/schemas/ExecProbe"
    Quantity:
      type: object
      properties:
        cpu:
          type: string
        mem:
          type: string
        shm:
          type: string
        limit:
          $ref: "#/components/schemas/Limit"
    RLimit:
      type: object
      properties:
        no_file:
          type: integer
          format: int64
    Ret:
      type: object
      properties:
        ret_code:
          type: integer
        ret_msg:
          type: string
      required:
        - ret_code
        - ret_msg
    SecurityContext:
      type: object
      properties:
        capabilities:
          $ref: "#/components/schemas/Capabilities"
        privileged:
          type: boolean
        run_as_user:
          $ref: "#/components/schemas/IntValue"
        run_as_group:
          $ref: "#/components/schemas/IntValue"
        run_as_username:
          type: string
        no_new_privs:
          type: boolean
        readonly_rootfs:
          type: boolean
    TCAnswer:
      type: object
      properties:
        status:
          type: string
        job_id:
          type: string
        artifact_id:
          type: string
        error:
          $ref: "#/components/schemas/Detail"
        checks:
          type: object
          additionalProperties:
            type: string
    TCArtifactAnswer:
      type: object
      properties:
        status:
          type: string
        artifact_id:
          type: string
        storage_backend:
          type: string
        object_key:
          type: string
        legacy:
          type: boolean
        ext4_path:
          type: string
        ext4_sha256:
          type: string
        ext4_size_bytes:
          type: integer
          format: int64
      required:
        - status
        - artifact_id
        - storage_backend
        - object_key
        - ext4_size_bytes
    TCArtifactRequest:
      type: object
      properties:
        artifact_id:
          type: string
    TCBuildRequest:
      type: object
      properties:
        job_id:
          type: string
        template_id:
          type: string
        request:
          $ref: "#/components/schemas/FromImageRequest"
        envd_data:
          type: string
          contentEncoding: base64
        secrets:
          type: object
          additionalProperties:
            type: string
            contentEncoding: base64
        trace:
          type: object
          additionalProperties:
            type: string
      required:
        - job_id
        - template_id
        - request
    TCDeleteRequest:
      type: object
      properties:
        artifact_id:
          type: string
      required:
        - artifact_id
    TCImageRequest:
      type: object
      properties:
        image:
          type: string
        tenant:
          type: string
        username:
          type: string
        password:
          type: string
      required:
        - image
    TCImageResponse:
      type: object
      properties:
        digest:
          type: string
        content_key:
          type: string
      required:
        - digest
        - content_key
    TCPSocketProbe:
      type: object
      properties:
        port:
          type: integer
      required:
        - port
    Upload:
      type: object
      properties:
        ref:
          type: string
        sha256:
          type: string
        size_bytes:
          type: integer
          format: int64
        expires_at:
          type: string
      required:
        - ref
        - sha256
        - size_bytes
        - expires_at
    UploadLimits:
      type: object
      properties:
        platform:
          type: string
        max_bytes:
          type: integer
          format: int64
        quota_bytes:
          type: integer
          format: int64
        used_bytes:
          type: integer
          format: int64
      required:
        - platform
        - max_bytes
        - quota_bytes
        - used_bytes
    VolumeMount:
      type: object
      properties:
        name:
          type: string
        container_path:
          type: string
        host_path:
          type: string
        readonly:
          type: boolean
  responses:
    Refusal:
      description: The request was rejected or failed. The status gives the class of the error, and error.code identifies it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Envelope"
  securitySchemes:
    artifactToken:
      type: apiKey
      in: header
      name: X-Cube-Artifact-Token
      description: A short-lived token for downloading one artifact.
    roleToken:
      type: apiKey
      in: header
      name: X-Cube-Template-Callback-Token
      description: The token shared by the master and the template center.
