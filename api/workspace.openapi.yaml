openapi: 3.1.0
info:
  title: Paddock Workspace API
  description: Projects, Workspaces and agent runs. A tenant and its single space are identified by ID or slug. See docs/guides/workspaces.md.
  version: "1"
paths:
  /api/v1/tenants:
    post:
      operationId: postApiV1Tenants
      tags:
        - tenants
      summary: Create a tenant and its space, with the caller as administrator
      parameters:
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateTenantRequest"
      responses:
        "201":
          description: Created
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Tenant"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}:
    get:
      operationId: getApiV1TenantsTenant
      tags:
        - tenants
      summary: Get a tenant
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Tenant"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/agents:
    get:
      operationId: getApiV1TenantsTenantAgents
      tags:
        - agents
      summary: List agents
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AgentList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/agents/{name}:
    delete:
      operationId: deleteApiV1TenantsTenantAgentsName
      tags:
        - agents
      summary: Delete an agent (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EmptyRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Agent"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    put:
      operationId: putApiV1TenantsTenantAgentsName
      tags:
        - agents
      summary: Add or replace an agent from an uploaded package (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AgentRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Agent"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/clones:
    post:
      operationId: postApiV1TenantsTenantClones
      tags:
        - projects
      summary: "Retired: create a Project instead"
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
      responses:
        "410":
          description: Gone
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Refusal"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/credentials:
    get:
      operationId: getApiV1TenantsTenantCredentials
      tags:
        - agents
      summary: List Git credentials
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CredentialList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/credentials/{name}:
    delete:
      operationId: deleteApiV1TenantsTenantCredentialsName
      tags:
        - agents
      summary: Delete a Git credential (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EmptyRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Credential"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    put:
      operationId: putApiV1TenantsTenantCredentialsName
      tags:
        - agents
      summary: Add or replace a Git credential (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CredentialRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Credential"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/issues/{issue}/runs:
    get:
      operationId: getApiV1TenantsTenantIssuesIssueRuns
      tags:
        - runs
      summary: List an issue's runs
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: issue
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RunList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantIssuesIssueRuns
      tags:
        - runs
      summary: Run an agent on an issue
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: issue
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateRunRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/members:
    get:
      operationId: getApiV1TenantsTenantMembers
      tags:
        - tenants
      summary: List members
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MemberList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/members/{user}:
    put:
      operationId: putApiV1TenantsTenantMembersUser
      tags:
        - tenants
      summary: Add or change a member (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: user
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/MemberRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Member"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/models:
    get:
      operationId: getApiV1TenantsTenantModels
      tags:
        - agents
      summary: List models
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ModelList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/models/{name}:
    delete:
      operationId: deleteApiV1TenantsTenantModelsName
      tags:
        - agents
      summary: Delete a model (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EmptyRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Model"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    get:
      operationId: getApiV1TenantsTenantModelsName
      tags:
        - agents
      summary: Get a model
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Model"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    put:
      operationId: putApiV1TenantsTenantModelsName
      tags:
        - agents
      summary: Add or replace a model (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ModelRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Model"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/models/{name}/rules:
    post:
      operationId: postApiV1TenantsTenantModelsNameRules
      tags:
        - agents
      summary: Drop or pass fields and types of a model's requests (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ModelRulesRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Model"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/models/{name}/test:
    post:
      operationId: postApiV1TenantsTenantModelsNameTest
      tags:
        - agents
      summary: Make a trial call to a model (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ModelTest"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/operations/{operation}:
    get:
      operationId: getApiV1TenantsTenantOperationsOperation
      tags:
        - operations
      summary: Get an operation
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: operation
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Operation"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/operations/{operation}/retry:
    post:
      operationId: postApiV1TenantsTenantOperationsOperationRetry
      tags:
        - operations
      summary: Retry a waiting or blocked operation
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: operation
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VersionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Operation"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/projects:
    get:
      operationId: getApiV1TenantsTenantProjects
      tags:
        - projects
      summary: List Projects
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ProjectList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantProjects
      tags:
        - projects
      summary: Create a Project and its main Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateProjectRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ProjectChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/projects/{project}:
    delete:
      operationId: deleteApiV1TenantsTenantProjectsProject
      tags:
        - projects
      summary: Delete a Project whose Workspaces are all unused
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: project
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VersionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ProjectChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    get:
      operationId: getApiV1TenantsTenantProjectsProject
      tags:
        - projects
      summary: Get a Project
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: project
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Project"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/projects/{project}/operations:
    get:
      operationId: getApiV1TenantsTenantProjectsProjectOperations
      tags:
        - operations
      summary: List a Project's operations
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: project
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/OperationList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/projects/{project}/workspaces:
    get:
      operationId: getApiV1TenantsTenantProjectsProjectWorkspaces
      tags:
        - workspaces
      summary: List a Project's Workspaces
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: project
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantProjectsProjectWorkspaces
      tags:
        - workspaces
      summary: Create a Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: project
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateWorkspaceRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/repositories/{key}/uploads:
    get:
      operationId: getApiV1TenantsTenantRepositoriesKeyUploads
      tags:
        - files
      summary: List the recent uploads of a local repository, whose parts a new upload can share
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: key
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/run-drafts:
    post:
      operationId: postApiV1TenantsTenantRunDrafts
      tags:
        - runs
      summary: Turn an issue or a pull request into the request for a run; nothing is stored
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/DraftRunRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RunDraft"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs:
    get:
      operationId: getApiV1TenantsTenantRuns
      tags:
        - runs
      summary: List all runs, newest first
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
        - name: show
          in: query
          description: active, finished, failed, or all (default)
          required: false
          schema:
            type: string
        - name: q
          in: query
          description: words that must each occur in the ID, the start of the prompt, the repository or its name, the branch, the agent or the model, in any case
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RunList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantRuns
      tags:
        - runs
      summary: Run an agent on a repository
      parameters:
        - name: tenant
          in: path
          example: default
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/StartRunRequest"
            example:
              agent: opencode
              check: test -s footer.html
              model: gpt
              prompt: Add a footer
              ref: main
              repository: https://git.example.com/site.git
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
              example:
                actorUserId: admin
                baseRef: main
                createdAt: "2026-03-02T09:41:07Z"
                delivery:
                  attempts: 0
                  state: pending
                executorId: agent/opencode
                executorType: agent
                id: 01a2b1a1-294e-762b-8aa9-8748385f32e9
                kind: standalone
                phase: provisioning
                projectId: 01a2b1a1-294d-7c11-9d30-5be1c07a44d2
                residual: false
                status: queued
                subjectId: ""
                threadState: pending
                usage:
                  inputTokens: 0
                  outputTokens: 0
                  requests: 0
                version: 1
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}:
    delete:
      operationId: deleteApiV1TenantsTenantRunsRun
      tags:
        - runs
      summary: Delete a run
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VersionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    get:
      operationId: getApiV1TenantsTenantRunsRun
      tags:
        - runs
      summary: Get a run
      parameters:
        - name: tenant
          in: path
          example: default
          required: true
          schema:
            type: string
        - name: run
          in: path
          example: 01a2b1a1-294e-762b-8aa9-8748385f32e9
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
              example:
                actorUserId: admin
                baseRef: main
                checkResult:
                  exitCode: 0
                  milliseconds: 40
                  output: ""
                  state: passed
                createdAt: "2026-03-02T09:41:07Z"
                delivery:
                  attempts: 1
                  state: saved
                executorId: agent/opencode
                executorType: agent
                id: 01a2b1a1-294e-762b-8aa9-8748385f32e9
                kind: standalone
                phase: done
                projectId: 01a2b1a1-294d-7c11-9d30-5be1c07a44d2
                residual: false
                status: completed
                subjectId: ""
                threadState: ended
                usage:
                  inputTokens: 9140
                  outputTokens: 212
                  requests: 3
                version: 12
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/cancel:
    post:
      operationId: postApiV1TenantsTenantRunsRunCancel
      tags:
        - runs
      summary: Cancel a run
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CancelRunRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/egress:
    get:
      operationId: getApiV1TenantsTenantRunsRunEgress
      tags:
        - files
      summary: Get the log of a run's outbound traffic, which outlives its sandbox
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EgressLog"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/publish:
    post:
      operationId: postApiV1TenantsTenantRunsRunPublish
      tags:
        - runs
      summary: Push a run's Revision and open or update its draft pull request
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PublishRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/revision/bundle:
    get:
      operationId: getApiV1TenantsTenantRunsRunRevisionBundle
      tags:
        - files
      summary: Download a Revision's Git bundle; supports Range
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/revision/diff:
    get:
      operationId: getApiV1TenantsTenantRunsRunRevisionDiff
      tags:
        - files
      summary: Get a Revision's changes as its sandbox reported them
      parameters:
        - name: tenant
          in: path
          example: default
          required: true
          schema:
            type: string
        - name: run
          in: path
          example: 01a2b1a1-294e-762b-8aa9-8748385f32e9
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Diff"
              example:
                deletions: 0
                files:
                  - binary: false
                    deletions: 0
                    insertions: 1
                    path: footer.html
                filesChanged: 1
                insertions: 1
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/revision/history:
    get:
      operationId: getApiV1TenantsTenantRunsRunRevisionHistory
      tags:
        - files
      summary: Download a Revision's session history; supports Range
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/x-ndjson:
              schema:
                type: string
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/thread:
    get:
      operationId: getApiV1TenantsTenantRunsRunThread
      tags:
        - runs
      summary: Read a thread; the cursor is the seq of an entry
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Thread"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/thread/end:
    post:
      operationId: postApiV1TenantsTenantRunsRunThreadEnd
      tags:
        - runs
      summary: Ask the agent to finish
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EmptyRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/thread/events:
    get:
      operationId: getApiV1TenantsTenantRunsRunThreadEvents
      tags:
        - runs
      summary: "Follow a thread as server-sent events: entry (an Entry, whose seq is the id), run (a Run), then end, or error (a Refusal)"
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Last-Event-ID
          in: header
          description: seq of the last entry received; overrides after
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: seq of the last entry received; default 0
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            text/event-stream:
              schema:
                type: string
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/runs/{run}/thread/messages:
    post:
      operationId: postApiV1TenantsTenantRunsRunThreadMessages
      tags:
        - runs
      summary: Queue a message for the agent
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: run
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/MessageRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Thread"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/spaces/{space}/plugins:
    delete:
      operationId: deleteApiV1TenantsTenantSpacesSpacePlugins
      tags:
        - plugins
      summary: Deselect a plugin (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SelectionRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Selection"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    get:
      operationId: getApiV1TenantsTenantSpacesSpacePlugins
      tags:
        - plugins
      summary: Get the selected plugins
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Selection"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantSpacesSpacePlugins
      tags:
        - plugins
      summary: Select a plugin (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SelectionRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Selection"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/spaces/{space}/plugins/catalog:
    get:
      operationId: getApiV1TenantsTenantSpacesSpacePluginsCatalog
      tags:
        - plugins
      summary: List the plugin catalog
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PluginList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantSpacesSpacePluginsCatalog
      tags:
        - plugins
      summary: Publish a plugin version (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/Plugin"
      responses:
        "201":
          description: Created
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Plugin"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/spaces/{space}/projects:
    get:
      operationId: getApiV1TenantsTenantSpacesSpaceProjects
      tags:
        - projects
      summary: List the Projects of a space
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ProjectList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantSpacesSpaceProjects
      tags:
        - projects
      summary: Create a Project in a space
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: space
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateProjectRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ProjectChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/uploads/{sha256}:
    get:
      operationId: getApiV1TenantsTenantUploadsSha256
      tags:
        - files
      summary: Download an uploaded file; supports Range
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: sha256
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    head:
      operationId: headApiV1TenantsTenantUploadsSha256
      tags:
        - files
      summary: Check that an uploaded file exists, and renew its grace period
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: sha256
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
        default:
          description: The request was rejected or failed.
      security:
        - user: []
        - user2: []
    put:
      operationId: putApiV1TenantsTenantUploadsSha256
      tags:
        - files
      summary: Upload a file under its SHA-256; the status is 200 if it existed
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: sha256
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
      responses:
        "201":
          description: Created
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workflows/{workflow}/runs:
    get:
      operationId: getApiV1TenantsTenantWorkflowsWorkflowRuns
      tags:
        - runs
      summary: List a workflow's runs
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workflow
          in: path
          required: true
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 100; default 50
          required: false
          schema:
            type: integer
        - name: after
          in: query
          description: nextCursor of the previous page; the last page has an empty nextCursor
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RunList"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantWorkflowsWorkflowRuns
      tags:
        - runs
      summary: Run an agent for a workflow
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workflow
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateRunRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Run"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}:
    delete:
      operationId: deleteApiV1TenantsTenantWorkspacesWorkspace
      tags:
        - workspaces
      summary: Delete a Workspace and its data
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    get:
      operationId: getApiV1TenantsTenantWorkspacesWorkspace
      tags:
        - workspaces
      summary: Get a Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Workspace"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/administrative-stop:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceAdministrativeStop
      tags:
        - workspaces
      summary: Stop a Workspace without a control session (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VersionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/control:
    get:
      operationId: getApiV1TenantsTenantWorkspacesWorkspaceControl
      tags:
        - control
      summary: Get a Workspace's runtime control
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Control"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/control/acquire:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceControlAcquire
      tags:
        - control
      summary: Start a control session
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VersionRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Control"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/control/release:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceControlRelease
      tags:
        - control
      summary: End a control session
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Control"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/control/renew:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceControlRenew
      tags:
        - control
      summary: Extend a control session
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Control"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/force-stop:
    get:
      operationId: getApiV1TenantsTenantWorkspacesWorkspaceForceStop
      tags:
        - workspaces
      summary: Get the latest force stop
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceForceStop"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceForceStop
      tags:
        - workspaces
      summary: Force a Workspace to stop, even if it is busy (administrators)
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ForceStopRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceForceStop"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/restart:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceRestart
      tags:
        - workspaces
      summary: Restart a Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/start:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceStart
      tags:
        - workspaces
      summary: Start a Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/tenants/{tenant}/workspaces/{workspace}/stop:
    post:
      operationId: postApiV1TenantsTenantWorkspacesWorkspaceStop
      tags:
        - workspaces
      summary: Stop a Workspace
      parameters:
        - name: tenant
          in: path
          required: true
          schema:
            type: string
        - name: workspace
          in: path
          required: true
          schema:
            type: string
        - name: Idempotency-Key
          in: header
          description: 1 to 200 bytes; repeating a key replays the first response
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SessionRequest"
      responses:
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WorkspaceChange"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
  /api/v1/verify:
    get:
      operationId: getApiV1Verify
      tags:
        - files
      summary: Check the next page of all tenants' stored objects (operators)
      parameters:
        - name: cursor
          in: query
          description: that of the previous page; the last page has none
          required: false
          schema:
            type: string
        - name: quick
          in: query
          description: "true: check that the data exists, without reading it"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VerifyPage"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - user: []
        - user2: []
components:
  schemas:
    Agent:
      description: An uploaded agent package. Its plugin ID is agent/NAME.
      type: object
      properties:
        name:
          description: The name by which runs select it.
          type: string
        version:
          description: The package's version.
          type: string
        sha256:
          description: SHA-256 of the uploaded package, in hex.
          type: string
        protocols:
          description: "The model protocols that it speaks; empty: any, and it needs no model."
          type: array
          items:
            type: string
            enum:
              - openai
              - anthropic
              - gemini
        updatedAt:
          description: When it last changed.
          type: string
      required:
        - name
        - version
        - sha256
        - protocols
        - updatedAt
    AgentConfiguration:
      description: Identifies the declaration of an agent plugin.
      type: object
      properties:
        agentId:
          description: The agent that the plugin declares.
          type: string
        declarationDigest:
          description: Digest of that declaration.
          type: string
      required:
        - agentId
        - declarationDigest
    AgentList:
      description: A page of agents.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Agent"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    AgentRequest:
      description: Replaces an agent by an uploaded package.
      type: object
      properties:
        version:
          description: The package's version.
          type: string
        sha256:
          description: SHA-256 of the uploaded package, in hex.
          type: string
        protocols:
          description: "The model protocols that it speaks; empty: any, and it needs no model."
          type: array
          items:
            type: string
            enum:
              - openai
              - anthropic
              - gemini
      required:
        - version
        - sha256
    CancelRunRequest:
      description: Ends a run early; with `force`, without waiting for its agent.
      type: object
      properties:
        force:
          description: Stop the sandbox at once and discard the work; for administrators.
          type: boolean
    ChangeCounts:
      description: The size of a Revision's diff, as its sandbox reported it.
      type: object
      properties:
        filesChanged:
          description: Number of files added, changed or deleted.
          type: integer
        insertions:
          description: Lines added.
          type: integer
        deletions:
          description: Lines removed.
          type: integer
      required:
        - filesChanged
        - insertions
        - deletions
    CheckResult:
      description: The result of a run's check command. It does not affect the run's status.
      type: object
      properties:
        state:
          description: The outcome, or running.
          type: string
          enum:
            - running
            - passed
            - failed
            - timed_out
            - not_run
        exitCode:
          description: Not 0 only in the state failed.
          type: integer
        milliseconds:
          description: How long the command took.
          type: integer
          format: int64
        output:
          description: The last 8 KiB of the command's output, which is untrusted. In the state not_run it is the reason.
          type: string
      required:
        - state
        - exitCode
        - milliseconds
        - output
    ContentBlock:
      description: A part of a message. Its only type is "text".
      type: object
      properties:
        type:
          description: Always "text".
          type: string
        text:
          description: The text.
          type: string
      required:
        - type
        - text
    Control:
      description: Describes who may send input to a Workspace.
      type: object
      properties:
        state:
          description: Whether the control is free, held or changing hands.
          type: string
          enum:
            - idle
            - acquiring
            - held
            - maintenance
            - draining
            - reconciling
        controlEpoch:
          description: Increases when control is acquired, so that earlier holders are rejected.
          type: integer
          format: int64
        holderUserId:
          description: The user who holds it.
          type: string
        sessionId:
          description: The holder's session; shown to the holder only.
          type: string
        expiresAt:
          description: When it lapses unless it is renewed.
          type: string
        version:
          description: Increases when it changes.
          type: integer
          format: int64
      required:
        - state
        - controlEpoch
        - version
    CreateProjectRequest:
      description: Describes a new Project.
      type: object
      properties:
        name:
          description: A name for display.
          type: string
        repositoryUrl:
          description: The Git repository.
          type: string
        defaultBranch:
          description: The branch that Workspaces start from by default.
          type: string
        credentialRefId:
          description: Name of the credential for a private repository.
          type: string
      required:
        - name
        - repositoryUrl
        - defaultBranch
    CreateRunRequest:
      description: Gives a task to an agent, which is a selected plugin or agent/NAME.
      type: object
      properties:
        executorType:
          description: Always "agent".
          type: string
          enum:
            - agent
        executorId:
          description: "The agent: a plugin's ID, or agent/NAME."
          type: string
        input:
          description: The task.
          $ref: "#/components/schemas/RunInput"
      required:
        - executorType
        - executorId
        - input
    CreateTenantRequest:
      description: Names a new tenant. A credential can create only the tenant that it names.
      type: object
      properties:
        name:
          description: A name for display.
          type: string
        slug:
          description: "Names it in paths: 1 to 63 lowercase letters, digits and dashes."
          type: string
      required:
        - name
        - slug
    CreateWorkspaceRequest:
      description: Describes a new Workspace.
      type: object
      properties:
        title:
          description: A name for display.
          type: string
        baseRef:
          description: "The ref to start from; empty: the default branch."
          type: string
      required:
        - title
    Credential:
      description: A Git credential for one host. Its password is never shown.
      type: object
      properties:
        name:
          description: The name by which runs select it.
          type: string
        host:
          description: HOST or HOST:PORT; the login is sent to no other server.
          type: string
        username:
          description: The login's user; default "git".
          type: string
        forge:
          description: "The kind of server: github, gitlab or gitea."
          type: string
        allowPush:
          description: Publishing may push and open pull requests with it.
          type: boolean
        appId:
          description: The ID of a GitHub App.
          type: string
        committer:
          description: Who commits the work that it publishes, as "NAME <EMAIL>".
          type: string
        updatedAt:
          description: When it last changed.
          type: string
      required:
        - name
        - host
        - username
        - allowPush
        - updatedAt
    CredentialList:
      description: A page of Git credentials.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Credential"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    CredentialRequest:
      description: Replaces a Git credential.
      type: object
      properties:
        host:
          description: HOST or HOST:PORT; the login is sent to no other server.
          type: string
        username:
          description: The login's user; default "git".
          type: string
        password:
          description: A password or access token; it is stored encrypted, and never enters a sandbox.
          type: string
        forge:
          description: "The kind of server: github, gitlab, or gitea, for which forgejo is also accepted."
          type: string
        allowPush:
          description: Publishing may push and open pull requests with it; needs forge.
          type: boolean
        appId:
          description: The App ID or client ID of a GitHub App. The password is then its private key, as PEM.
          type: string
        committer:
          description: Committer, as "NAME <EMAIL>", commits the work of runs that this credential would publish. The user stays the author.
          type: string
      required:
        - host
        - password
    Delivery:
      description: The progress of saving a run's work.
      type: object
      properties:
        state:
          description: Its progress or outcome.
          type: string
          enum:
            - pending
            - saved
            - unchanged
            - failed
            - skipped
        attempts:
          description: Number of attempts so far.
          type: integer
        errorCode:
          description: Why the latest attempt failed.
          type: string
        revision:
          description: The saved work; in the state failed, the latest autosave, if there is one.
          $ref: "#/components/schemas/Revision"
        autosavedAt:
          description: The time as of which the work of a run in progress is saved.
          type: string
        autosaveError:
          description: Why its last autosave failed.
          type: string
      required:
        - state
        - attempts
    Detail:
      description: The description of a failure, with the same fields in JSON, on the command line and in a log.
      type: object
      properties:
        code:
          description: Stable identifier, such as "template_not_found".
          type: string
        message:
          description: What failed, and on which object.
          type: string
        cause:
          description: The underlying error, if any.
          type: string
        remedy:
          description: What to do about it.
          type: string
        retryable:
          description: The same request may succeed later.
          type: boolean
      required:
        - code
        - message
        - cause
        - remedy
        - retryable
    Diff:
      description: What a run changed, as its sandbox reported it. The Revision's bundle is authoritative.
      type: object
      properties:
        filesChanged:
          description: Number of files added, changed or deleted.
          type: integer
        insertions:
          description: Lines added.
          type: integer
        deletions:
          description: Lines removed.
          type: integer
        files:
          description: The first 200 files.
          type: array
          items:
            $ref: "#/components/schemas/FileDiff"
        warning:
          description: Describes work that could not be saved.
          type: string
        otherRefs:
          description: Names the first 20 pieces of work outside the branch, such as heads/topic or stash/0.
          type: array
          items:
            type: string
        otherRefCount:
          description: Number of all pieces of work outside the branch.
          type: integer
        unfinished:
          description: A Git operation that the agent left in progress, such as rebase.
          type: string
      required:
        - filesChanged
        - insertions
        - deletions
        - files
    Download:
      description: A plugin's package.
      type: object
      properties:
        target:
          description: The platform's target triple; empty for a universal package.
          type: string
        url:
          description: Where to download it.
          type: string
        sha256:
          description: SHA-256 of the content, in hex.
          type: string
      required:
        - url
        - sha256
    DraftRunRequest:
      description: Names an issue or a pull request to start a run from.
      type: object
      properties:
        from:
          description: The URL of its web page.
          type: string
        instructions:
          description: Added to the prompt.
          type: string
        credential:
          description: "Default: the one for the URL's host."
          type: string
      required:
        - from
    EgressEntry:
      description: Sums up a sandbox's traffic to one destination with one verdict.
      type: object
      properties:
        name:
          description: A domain or an address, chosen by the sandbox.
          type: string
        port:
          description: The destination's port; 0 for a DNS query.
          type: integer
        protocol:
          description: dns, tcp, udp, icmp or other.
          type: string
        verdict:
          description: "`allowed`, `blocked` or `failed`."
          type: string
        reason:
          description: Why it was blocked or failed.
          type: string
        allow_out:
          description: The entry of `NetworkConfig.allowOut` that would allow blocked traffic, if any.
          type: string
        count:
          description: Number of connections, requests or queries.
          type: integer
          format: int64
        sent_bytes:
          description: Traffic from the sandbox.
          type: integer
          format: int64
        received_bytes:
          description: Traffic to the sandbox.
          type: integer
          format: int64
        secrets:
          description: Names of the secrets that were injected.
          type: array
          items:
            type: string
        first_at:
          description: Time of the first event.
          type: string
        last_at:
          description: Time of the latest event.
          type: string
        download:
          description: "`missed` or `failed` if the sandbox records or replays its downloads, and this one did not work."
          type: string
        url:
          description: Of such a download, without its query; empty if it is not known.
          type: string
      required:
        - name
        - port
        - protocol
        - verdict
        - count
        - sent_bytes
        - received_bytes
        - first_at
        - last_at
    EgressLog:
      description: The record of a sandbox's outbound traffic.
      type: object
      properties:
        entries:
          description: The destinations, the most recently used last.
          type: array
          items:
            $ref: "#/components/schemas/EgressEntry"
        dropped:
          description: Events that the size limit has displaced.
          type: integer
          format: int64
      required:
        - entries
        - dropped
    EgressSummary:
      description: Describes a run's egress log.
      type: object
      properties:
        blocked:
          description: Has up to 10 entries of allowOut that would have allowed traffic that was blocked.
          type: array
          items:
            type: string
    EmptyRequest:
      description: The body of a write that needs only its path.
      type: object
      properties: {}
    Entry:
      description: A message or an agent record. A record that could break a client's JSON parser is sent as `recordBase64`, so that the other entries remain readable.
      type: object
      properties:
        seq:
          description: Its position, from 1 and without gaps.
          type: integer
          format: int64
        source:
          description: "\"system\" for the prompt, \"user\" or \"node\"."
          type: string
        kind:
          description: "\"message\", or the type of the record, such as \"update\" or \"turnEnded\"."
          type: string
        turnId:
          description: The turn that it belongs to.
          type: string
        status:
          description: "For a user's message: queued, delivered or discarded."
          type: string
        content:
          description: The parts of a message.
          type: array
          items:
            $ref: "#/components/schemas/ContentBlock"
        record:
          description: Untrusted JSON from the sandbox; its field "update" is an Agent Client Protocol session update.
        recordBase64:
          description: Replaces `record` if that is not safe to parse as JSON.
          type: string
          contentEncoding: base64
        truncated:
          description: Only the Revision's history has the whole record.
          type: boolean
        createdAt:
          description: When it was created.
          type: string
      required:
        - seq
        - source
        - kind
        - createdAt
    Failure:
      description: Explains why a run, its delivery or a Workspace's operation failed.
      type: object
      properties:
        code:
          description: Stable identifier of the error.
          type: string
        message:
          description: What failed.
          type: string
        remedy:
          description: What to do about it.
          type: string
      required:
        - code
        - message
        - remedy
    FileDiff:
      description: A file that a run added, changed or deleted.
      type: object
      properties:
        path:
          description: The file's path in the repository.
          type: string
        insertions:
          description: Lines added.
          type: integer
        deletions:
          description: Lines removed.
          type: integer
        binary:
          description: It is not text.
          type: boolean
        patch:
          description: A unified diff; absent if it is too large or was not recorded.
          type: string
      required:
        - path
        - insertions
        - deletions
        - binary
    ForceStop:
      description: A request to terminate a sandbox without quiescing its Node.
      type: object
      properties:
        id:
          description: The force stop's ID.
          type: string
        actorUserId:
          description: The user who requested it.
          type: string
        reason:
          description: The administrator's explanation.
          type: string
        state:
          description: Its progress.
          type: string
          enum:
            - registered
            - succeeded
        version:
          description: Increases when it changes.
          type: integer
          format: int64
        createdAt:
          description: When it was created.
          type: string
      required:
        - id
        - actorUserId
        - reason
        - state
        - version
        - createdAt
    ForceStopRequest:
      description: Accepts the loss of a Workspace's unsaved work.
      type: object
      properties:
        version:
          description: The resource's current version; a stale one gets 409.
          type: integer
          format: int64
        reason:
          description: The administrator's explanation.
          type: string
        impactConfirmed:
          description: Must be true, to accept the loss of unsaved work.
          type: boolean
      required:
        - version
        - reason
        - impactConfirmed
    InjectRule:
      description: Sets a header on a sandbox's HTTPS requests to a domain. The host adds it, so the sandbox never has its value. A rule allows no traffic.
      type: object
      properties:
        domain:
          description: Such as example.com or *.example.com.
          type: string
        header:
          description: Name of the header to set, or ?NAME for a query parameter.
          type: string
        value:
          description: Text in which ${secrets.NAME} stands for a Secret. "Basic USER:PASSWORD" is sent in base64. The server encrypts literal text and returns it as ${sealed.DATA}, which is valid only in the same rule.
          type: string
        methods:
          description: Limits the rule to these HTTP methods.
          type: array
          items:
            type: string
        paths:
          description: Limits the rule to these paths, each exact or a prefix followed by *.
          type: array
          items:
            type: string
      required:
        - domain
        - header
        - value
    MCPServer:
      description: A Model Context Protocol server that a run's agent may use.
      type: object
      properties:
        name:
          description: The name under which the agent sees it.
          type: string
        type:
          description: "stdio, http or sse; default: http with a url, else stdio."
          type: string
        command:
          description: The program of a stdio server, in the sandbox.
          type: string
        args:
          description: That program's arguments.
          type: array
          items:
            type: string
        env:
          description: That program's variables.
          type: object
          additionalProperties:
            type: string
        url:
          description: The address of an http or sse server.
          type: string
        headers:
          description: Headers of the requests to that address.
          type: object
          additionalProperties:
            type: string
      required:
        - name
    Member:
      description: A user's membership in a tenant.
      type: object
      properties:
        userId:
          description: The user's ID.
          type: string
        role:
          description: An administrator also manages members, models, agents and credentials.
          type: string
          enum:
            - admin
            - member
        status:
          description: A disabled member has no access.
          type: string
          enum:
            - active
            - disabled
      required:
        - userId
        - role
        - status
    MemberList:
      description: A page of members.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Member"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    MemberRequest:
      description: Replaces a member's role and status.
      type: object
      properties:
        role:
          description: An administrator also manages members, models, agents and credentials.
          type: string
          enum:
            - admin
            - member
        status:
          description: "A disabled member has no access; default: active."
          type: string
          enum:
            - active
            - disabled
      required:
        - role
    MessageRequest:
      description: A user's turn.
      type: object
      properties:
        content:
          description: The parts of the message.
          type: array
          items:
            $ref: "#/components/schemas/ContentBlock"
      required:
        - content
    Model:
      description: A model endpoint. Its key is never shown.
      type: object
      properties:
        name:
          description: The name by which runs select it.
          type: string
        protocol:
          description: The family of APIs that the endpoint speaks.
          type: string
          enum:
            - openai
            - anthropic
            - gemini
        url:
          description: The endpoint, without /v1.
          type: string
        model:
          description: The provider's ID of the model.
          type: string
        hasKey:
          description: A key is stored.
          type: boolean
        tokenBudget:
          description: "The most input and output tokens of one run; 0: unlimited."
          type: integer
          format: int64
        operatorAdded:
          description: Allows loopback and private addresses.
          type: boolean
        updatedAt:
          description: When it last changed.
          type: string
        provider:
          description: The preset that it was added with.
          type: string
        api:
          description: chat, responses, messages or gemini.
          type: string
        baseUrl:
          description: Requests go to the API's path below it.
          type: string
        keyHeader:
          description: The header that carries the key; "authorization" sends a bearer token.
          type: string
        contextSize:
          description: "The context in tokens; 0: unknown."
          type: integer
          format: int64
        outputLimit:
          description: "The most tokens of one answer; 0: unknown."
          type: integer
          format: int64
        imageInput:
          description: The model accepts images.
          type: boolean
        allowProviderTools:
          description: Runs without internet access may have the provider run tools and fetch URLs.
          type: boolean
        protocols:
          description: All in which agents can call it.
          type: array
          items:
            type: string
            enum:
              - openai
              - anthropic
              - gemini
        drop:
          description: Fields and types to remove from every request.
          type: array
          items:
            type: string
        pass:
          description: Fields and types to accept from runs without internet access.
          type: array
          items:
            type: string
      required:
        - name
        - protocol
        - url
        - model
        - hasKey
        - tokenBudget
        - operatorAdded
        - updatedAt
        - api
        - baseUrl
        - keyHeader
        - contextSize
        - outputLimit
        - imageInput
        - allowProviderTools
        - protocols
    ModelList:
      description: A page of models.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Model"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    ModelRequest:
      description: Replaces a model, including its key.
      type: object
      properties:
        protocol:
          description: The family of APIs that the endpoint speaks.
          type: string
          enum:
            - openai
            - anthropic
            - gemini
        url:
          description: The endpoint, with or without /v1.
          type: string
        model:
          description: The provider's ID of the model.
          type: string
        key:
          description: The provider's API key; it is stored encrypted, and never enters a sandbox.
          type: string
        tokenBudget:
          description: "The most input and output tokens of one run; 0: unlimited."
          type: integer
          format: int64
        provider:
          description: "Names a preset for the fields that are not given: anthropic, azure, gemini, ollama, openai, openrouter or vllm."
          type: string
        api:
          description: chat, responses, messages or gemini; it implies the protocol.
          type: string
        baseUrl:
          description: Instead of URL; no /v1 is added to it.
          type: string
        keyHeader:
          description: The header that carries the key; "authorization" sends a bearer token.
          type: string
        contextSize:
          description: The context in tokens.
          type: integer
          format: int64
        outputLimit:
          description: The most tokens of one answer.
          type: integer
          format: int64
        imageInput:
          description: The model accepts images.
          type: boolean
        allowProviderTools:
          description: Lets runs without internet access have the provider run tools and fetch URLs.
          type: boolean
      required:
        - model
    ModelRulesRequest:
      description: Changes a model's rules. Each names a field of its requests, as in messages.output_config, or a type, as in input.type=note.
      type: object
      properties:
        drop:
          description: Fields and types to remove from every request.
          type: array
          items:
            type: string
        pass:
          description: Fields and types to accept from runs without internet access.
          type: array
          items:
            type: string
        remove:
          description: Fields and types whose rules to remove.
          type: array
          items:
            type: string
    ModelTest:
      description: The result of a trial call. A model's failure is a result, not a failure of the request.
      type: object
      properties:
        api:
          description: "The API that was called: chat, responses, messages or gemini."
          type: string
        baseUrl:
          description: The base URL that was called.
          type: string
        milliseconds:
          description: How long the call took.
          type: integer
          format: int64
        inputTokens:
          description: Tokens sent to the model.
          type: integer
          format: int64
        outputTokens:
          description: Tokens that the model generated.
          type: integer
          format: int64
        error:
          description: Absent if the model answered.
          $ref: "#/components/schemas/Failure"
        estimatedTokens:
          description: Those of the tokens that the model did not report.
          type: integer
          format: int64
        toolCalled:
          description: The model called the trial's tool with valid arguments.
          type: boolean
        warning:
          description: Why a model that answered may not serve an agent.
          type: string
      required:
        - api
        - baseUrl
        - milliseconds
        - inputTokens
        - outputTokens
    NetworkConfig:
      description: "A sandbox's network policy. Outbound traffic is denied unless the policy allows it. Of two entries that match, the more specific one wins: a name is more specific than a network, and a denial wins a tie."
      type: object
      properties:
        allowInternetAccess:
          description: Allows all public addresses. The default is false.
          type: boolean
        allowOut:
          description: Lists domains (including wildcards such as *.example.com), NAME:PORT for one TCP port, IPv4 addresses and CIDR blocks. Private addresses must be listed explicitly.
          type: array
          items:
            type: string
        denyOut:
          description: Destinations to deny, in the form of `allowOut` but without ports.
          type: array
          items:
            type: string
        inject:
          description: Sets headers on HTTPS requests. Templates and builds cannot have such rules.
          type: array
          items:
            $ref: "#/components/schemas/InjectRule"
        rules:
          description: CubeSandbox's list. The server translates it to `inject`, and rejects rules that have no exact equivalent.
          type: array
          items: {}
        allowPublicTraffic:
          description: Lets anyone reach the sandbox's ports through the proxy. The default is true. If it is false, the proxy requires the sandbox's traffic token, and the guest API requires its access token.
          type: boolean
        maskRequestHost:
          description: Replaces the Host header of proxied requests. ${PORT} in it expands to the port. By default the header is unchanged.
          type: string
    Operation:
      description: A change that a controller executes in steps.
      type: object
      properties:
        id:
          description: The operation's ID.
          type: string
        projectId:
          description: The Project's ID.
          type: string
        workspaceId:
          description: The Workspace's ID; omitted for a Project deletion.
          type: string
        actorUserId:
          description: The user who requested it.
          type: string
        kind:
          description: Such as create_project, start, stop or delete_workspace.
          type: string
        state:
          description: Its progress or outcome.
          type: string
          enum:
            - queued
            - running
            - retry_wait
            - blocked
            - succeeded
            - failed
        step:
          description: "The current step: sandbox, node, clone, plugin, quiesce, terminate, cleanup or done."
          type: string
        errorCode:
          description: Why it failed or waits.
          type: string
        retryAt:
          description: When it is tried again.
          type: string
        version:
          description: Increases when it changes.
          type: integer
          format: int64
        createdAt:
          description: When it was created.
          type: string
        updatedAt:
          description: When it last changed.
          type: string
      required:
        - id
        - projectId
        - kind
        - state
        - step
        - version
        - createdAt
        - updatedAt
    OperationList:
      description: A page of operations.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Operation"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    Plugin:
      description: One version of a plugin, with either `universal` or `targets`.
      type: object
      properties:
        identifier:
          description: The plugin's ID.
          type: string
        pluginVersion:
          description: The plugin's version.
          type: string
        universal:
          description: One package for all platforms.
          $ref: "#/components/schemas/Download"
        targets:
          description: A package for each platform.
          type: array
          items:
            $ref: "#/components/schemas/Download"
        agent:
          description: Set if the plugin is an agent.
          $ref: "#/components/schemas/AgentConfiguration"
      required:
        - identifier
        - pluginVersion
    PluginInstance:
      description: A plugin's status as last reported by a Workspace's Node.
      type: object
      properties:
        identifier:
          description: The plugin's ID.
          type: string
        pluginVersion:
          description: The plugin's version.
          type: string
        errorCode:
          description: Why its installation failed.
          type: string
      required:
        - identifier
        - pluginVersion
    PluginList:
      description: A page of the catalog.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Plugin"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    Project:
      description: A repository with its Workspaces.
      type: object
      properties:
        id:
          description: The Project's ID.
          type: string
        tenantId:
          description: Its tenant's ID.
          type: string
        ownerUserId:
          description: The user who created it.
          type: string
        name:
          description: A name for display.
          type: string
        repositoryUrl:
          description: The Git repository.
          type: string
        defaultBranch:
          description: The branch that Workspaces start from by default.
          type: string
        credentialRefId:
          description: Name of the credential for a private repository.
          type: string
        state:
          description: Its stage, from creation to deletion.
          type: string
          enum:
            - provisioning
            - active
            - deleting
            - deleted
        version:
          description: Increases when it changes.
          type: integer
          format: int64
        createdAt:
          description: When it was created.
          type: string
      required:
        - id
        - tenantId
        - ownerUserId
        - name
        - repositoryUrl
        - defaultBranch
        - state
        - version
        - createdAt
    ProjectChange:
      description: A Project and the operation that was started on it.
      type: object
      properties:
        resource:
          description: The Project.
          $ref: "#/components/schemas/Project"
        workspace:
          description: Main Workspace of a new Project.
          $ref: "#/components/schemas/Workspace"
        operation:
          description: The operation; poll it for the outcome.
          $ref: "#/components/schemas/Operation"
      required:
        - resource
        - operation
    ProjectList:
      description: A page of Projects.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Project"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    Publication:
      description: The progress of pushing a run's Revision and opening its pull request.
      type: object
      properties:
        state:
          description: pending, published or failed.
          type: string
          enum:
            - pending
            - published
            - failed
        branch:
          description: The pull request's branch.
          type: string
        url:
          description: The pull request's web page.
          type: string
        number:
          description: The pull request's number.
          type: integer
          format: int64
        commitId:
          description: The commit that was pushed.
          type: string
        error:
          description: Why publishing failed.
          $ref: "#/components/schemas/Failure"
        waiting:
          description: The outage or rate limit that a pending publication waits out.
          $ref: "#/components/schemas/Failure"
      required:
        - state
        - branch
    PublishRequest:
      description: Publishes a run that has ended. It has no effect if the publication is pending or published.
      type: object
      properties:
        allowCiChanges:
          description: Publish even if the run changed CI configuration.
          type: boolean
        newBranch:
          description: Leave a branch that has diverged, or whose pull request is closed.
          type: boolean
        credential:
          description: "Default: the run's, or the only one for the host that allows pushing."
          type: string
        branch:
          description: Names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
          type: string
        allowConfidential:
          description: Publishes a run that works on a confidential issue.
          type: boolean
    Refusal:
      description: "The body of every error response: the contract's three fields, plus the detail common to all Paddock APIs."
      type: object
      properties:
        code:
          description: Stable identifier of the error.
          type: string
        params:
          description: Details; "field" names an invalid field.
          type: object
          additionalProperties:
            type: string
        requestId:
          description: Identifies the request in the server's log.
          type: string
        error:
          description: The error's message, cause and remedy.
          $ref: "#/components/schemas/Detail"
      required:
        - code
        - params
        - requestId
        - error
    Revision:
      description: The verified work of a run.
      type: object
      properties:
        id:
          description: The Revision's ID.
          type: string
        baseCommitId:
          description: The commit that the run started from.
          type: string
        finalCommitId:
          description: The commit that has its work.
          type: string
        ref:
          description: The bundle's only ref.
          type: string
        bundle:
          description: A Git bundle of the commits after the base; omitted if nothing changed.
          $ref: "#/components/schemas/StoredObject"
        history:
          description: All records of the session, one JSON object per line.
          $ref: "#/components/schemas/StoredObject"
        changes:
          description: The size of its diff; absent for an autosave, and if the sandbox reported none.
          $ref: "#/components/schemas/ChangeCounts"
        autosavedAt:
          description: Set if the run could not deliver. The Revision has its work as of that time.
          type: string
      required:
        - id
        - baseCommitId
        - finalCommitId
        - ref
        - history
    Run:
      description: One agent session and what it delivered. Its Workspace is not shown.
      type: object
      properties:
        id:
          description: The run's ID.
          type: string
        projectId:
          description: The Project's ID.
          type: string
        kind:
          description: Whether it belongs to an issue or a workflow, or stands alone.
          type: string
          enum:
            - issue
            - workflow
            - standalone
        subjectId:
          description: The issue or workflow.
          type: string
        actorUserId:
          description: The user who requested it.
          type: string
        executorType:
          description: Always "agent".
          type: string
        executorId:
          description: "The agent: a plugin's ID, or agent/NAME."
          type: string
        baseRef:
          description: The ref that it started from.
          type: string
        status:
          description: Its progress or outcome.
          type: string
          enum:
            - queued
            - dispatched
            - running
            - completed
            - failed
            - cancelled
        phase:
          description: The current step, which is "done" once it has been cleaned up.
          type: string
          enum:
            - provisioning
            - starting
            - running
            - delivering
            - releasing
            - done
        threadState:
          description: The state of its conversation.
          type: string
          enum:
            - pending
            - active
            - idle
            - ending
            - ended
        endReason:
          description: Why the session ended, such as user_ended, cancelled or agent_failed.
          type: string
        errorCode:
          description: Why the server gave up on the run, such as sandbox_lost.
          type: string
        residual:
          description: The sandbox may still be running.
          type: boolean
        delivery:
          description: Whether its work is saved.
          $ref: "#/components/schemas/Delivery"
        publication:
          description: Its pull request, if publishing was requested.
          $ref: "#/components/schemas/Publication"
        version:
          description: Increases when it changes.
          type: integer
          format: int64
        createdAt:
          description: When it was created.
          type: string
        checkResult:
          description: Absent until the check starts or the run settles.
          $ref: "#/components/schemas/CheckResult"
        endedAt:
          description: When its outcome became final.
          type: string
        prompt:
          description: The agent's task; a Run has its first 200 bytes, and the thread's first entry all of it.
          type: string
        repository:
          description: An https URL, or paddock-upload://SHA256.
          type: string
        repositoryName:
          description: Shown instead of the URL, such as an upload's directory.
          type: string
        ref:
          description: A branch; default HEAD.
          type: string
        credential:
          description: "A Git credential's name; default: the one for the repository's host."
          type: string
        agent:
          description: "An agent's name; default: the only one."
          type: string
        model:
          description: "A model's name; default: the only one that the agent supports."
          type: string
        template:
          description: "The sandbox's template, which needs git; default: controller.template."
          type: string
        cpuMillis:
          description: "Thousandths of a core; default: controller.cpu_millis."
          type: integer
          format: int64
        memoryBytes:
          description: "The sandbox's memory; default: controller.memory_mib."
          type: integer
          format: int64
        network:
          description: The agent's network policy; the model and the repository need no rule.
          $ref: "#/components/schemas/NetworkConfig"
        mcp:
          description: Servers for the agent.
          $ref: "#/components/schemas/RunMCP"
        tokenBudget:
          description: The most input and output tokens; the model's budget is the default and the maximum.
          type: integer
          format: int64
        resume:
          description: ID of a run to continue, which supplies every unset field except prompt and keepOpen.
          type: string
        keepOpen:
          description: Wait for messages after the agent has answered, instead of ending.
          type: boolean
        timeoutSeconds:
          description: Stops the agent this long after the start of its session.
          type: integer
          format: int64
        publish:
          description: When the run completes, open or update a draft pull request.
          $ref: "#/components/schemas/RunPublish"
        gitName:
          description: The author's name in the agent's commits.
          type: string
        gitEmail:
          description: The author's email address in the agent's commits.
          type: string
        check:
          description: A shell command that runs on the saved work; see checkResult.
          type: string
        checkTimeoutSeconds:
          description: Timeout of `check`; default 900, at most 3600.
          type: integer
          format: int64
        noConversation:
          description: With resume, the agent does not get the earlier conversation.
          type: boolean
        diskBytes:
          description: "Size of the writable layer; default: the template's."
          type: integer
          format: int64
        silenceTimeoutSeconds:
          description: "How long the agent may be silent in a turn; default: controller.silence_timeout."
          type: integer
          format: int64
        setup:
          description: How to install dependencies before the agent starts.
          $ref: "#/components/schemas/RunSetup"
        start:
          description: "A shell command that starts services, with sudo; default: the repository's .paddock/start.sh."
          type: string
        startOptional:
          description: Runs before start, and only warns if it fails or does not end.
          type: string
        agentVersion:
          description: The version of the agent's package.
          type: string
        sandboxId:
          description: Its sandbox in the sandbox API; it stays after the sandbox has ended.
          type: string
        baseCommitId:
          description: The starting commit, once the repository is checked out.
          type: string
        usage:
          description: Its use of the model.
          $ref: "#/components/schemas/Usage"
        error:
          description: Set if the run, its delivery or the latest attempt to deliver failed.
          $ref: "#/components/schemas/Failure"
        warning:
          description: Set while the run is in progress and its model requests fail.
          $ref: "#/components/schemas/Failure"
        setupStatus:
          description: running, succeeded, cached or failed; unavailable if the template's guest is too old to run a setup; and empty if the run has none.
          type: string
        egress:
          description: Absent if its egress log is empty.
          $ref: "#/components/schemas/EgressSummary"
      required:
        - id
        - projectId
        - kind
        - subjectId
        - actorUserId
        - executorType
        - executorId
        - baseRef
        - status
        - phase
        - threadState
        - residual
        - delivery
        - version
        - createdAt
        - usage
    RunDraft:
      description: Has the fields for the request that starts the run.
      type: object
      properties:
        prompt:
          description: The task, with the discussion's text.
          type: string
        repository:
          description: The repository's URL; omit it from the run's request if that has resume.
          type: string
        ref:
          description: The branch to start from.
          type: string
        resume:
          description: The run that last published the pull request.
          type: string
        warnings:
          description: Such as what the prompt leaves out.
          type: array
          items:
            type: string
      required:
        - prompt
        - repository
        - warnings
    RunInput:
      description: The task of a run.
      type: object
      properties:
        projectId:
          description: The Project's ID.
          type: string
        prompt:
          description: What the agent should do.
          type: string
        baseRef:
          description: "The ref to start from; empty: the default branch."
          type: string
        resumeRunId:
          description: Run whose Revision to start from.
          type: string
        gitName:
          description: The author's name in the agent's commits.
          type: string
        gitEmail:
          description: The author's email address in the agent's commits.
          type: string
        modelBindingId:
          description: Name of the model to use.
          type: string
      required:
        - projectId
        - prompt
    RunList:
      description: A page of runs.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Run"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
    RunMCP:
      description: Lists the Model Context Protocol servers of a run's agent.
      type: object
      properties:
        servers:
          description: An empty list removes those of a resumed run.
          type: array
          items:
            $ref: "#/components/schemas/MCPServer"
      required:
        - servers
    RunPublish:
      description: Makes a run open or update a draft pull request when it completes.
      type: object
      properties:
        allowCiChanges:
          description: Publish even if the run changed CI configuration; a resumed run does not inherit it.
          type: boolean
        disabled:
          description: Do not publish, although the resumed run did.
          type: boolean
        branch:
          description: Names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
          type: string
        allowConfidential:
          description: Publishes a run that works on a confidential issue.
          type: boolean
    RunSetup:
      description: Configures how a run prepares its sandbox before the agent starts.
      type: object
      properties:
        command:
          description: "A shell command; default: the repository's .paddock/setup.sh."
          type: string
        network:
          description: Merged into the run's policy while setup runs.
          $ref: "#/components/schemas/NetworkConfig"
        noCache:
          description: Run it even if it is cached, and replace its cached files.
          type: boolean
        disabled:
          description: Run no setup, and not the repository's start script.
          type: boolean
    Selection:
      description: The set of plugins to install in every Workspace of a space.
      type: object
      properties:
        items:
          description: The selected plugins.
          type: array
          items:
            $ref: "#/components/schemas/Plugin"
        version:
          description: Increases when it changes.
          type: integer
          format: int64
      required:
        - items
        - version
    SelectionRequest:
      description: Changes a Selection. `version` is the expected `Selection.version`.
      type: object
      properties:
        identifier:
          description: The plugin's ID.
          type: string
        pluginVersion:
          description: Needed to select, ignored to deselect.
          type: string
        version:
          description: The resource's current version; a stale one gets 409.
          type: integer
          format: int64
      required:
        - identifier
        - version
    SessionRequest:
      description: A write by the holder of a Workspace's control. `version` is `Control.version` for routes under /control, and `Workspace.version` elsewhere.
      type: object
      properties:
        version:
          description: The resource's current version; a stale one gets 409.
          type: integer
          format: int64
        sessionId:
          description: The session that holds the control.
          type: string
      required:
        - version
        - sessionId
    StartRunRequest:
      description: Gives a prompt to an added agent.
      type: object
      properties:
        prompt:
          description: The agent's task; a Run has its first 200 bytes, and the thread's first entry all of it.
          type: string
        repository:
          description: An https URL, or paddock-upload://SHA256.
          type: string
        repositoryName:
          description: Shown instead of the URL, such as an upload's directory.
          type: string
        ref:
          description: A branch; default HEAD.
          type: string
        credential:
          description: "A Git credential's name; default: the one for the repository's host."
          type: string
        agent:
          description: "An agent's name; default: the only one."
          type: string
        model:
          description: "A model's name; default: the only one that the agent supports."
          type: string
        template:
          description: "The sandbox's template, which needs git; default: controller.template."
          type: string
        cpuMillis:
          description: "Thousandths of a core; default: controller.cpu_millis."
          type: integer
          format: int64
        memoryBytes:
          description: "The sandbox's memory; default: controller.memory_mib."
          type: integer
          format: int64
        network:
          description: The agent's network policy; the model and the repository need no rule.
          $ref: "#/components/schemas/NetworkConfig"
        mcp:
          description: Servers for the agent.
          $ref: "#/components/schemas/RunMCP"
        tokenBudget:
          description: The most input and output tokens; the model's budget is the default and the maximum.
          type: integer
          format: int64
        resume:
          description: ID of a run to continue, which supplies every unset field except prompt and keepOpen.
          type: string
        keepOpen:
          description: Wait for messages after the agent has answered, instead of ending.
          type: boolean
        timeoutSeconds:
          description: Stops the agent this long after the start of its session.
          type: integer
          format: int64
        publish:
          description: When the run completes, open or update a draft pull request.
          $ref: "#/components/schemas/RunPublish"
        gitName:
          description: The author's name in the agent's commits.
          type: string
        gitEmail:
          description: The author's email address in the agent's commits.
          type: string
        check:
          description: A shell command that runs on the saved work; see checkResult.
          type: string
        checkTimeoutSeconds:
          description: Timeout of `check`; default 900, at most 3600.
          type: integer
          format: int64
        noConversation:
          description: With resume, the agent does not get the earlier conversation.
          type: boolean
        diskBytes:
          description: "Size of the writable layer; default: the template's."
          type: integer
          format: int64
        silenceTimeoutSeconds:
          description: "How long the agent may be silent in a turn; default: controller.silence_timeout."
          type: integer
          format: int64
        setup:
          description: How to install dependencies before the agent starts.
          $ref: "#/components/schemas/RunSetup"
        start:
          description: "A shell command that starts services, with sudo; default: the repository's .paddock/start.sh."
          type: string
        startOptional:
          description: Runs before start, and only warns if it fails or does not end.
          type: string
    StoredObject:
      description: An object in the operator's store.
      type: object
      properties:
        key:
          description: Its key in the store.
          type: string
        sizeBytes:
          description: Size of the content.
          type: integer
          format: int64
        sha256:
          description: SHA-256 of the content, in hex.
          type: string
      required:
        - key
        - sizeBytes
        - sha256
    Tenant:
      description: A team, with its one space.
      type: object
      properties:
        id:
          description: The tenant's ID.
          type: string
        name:
          description: A name for display.
          type: string
        slug:
          description: "Names it in paths: 1 to 63 lowercase letters, digits and dashes."
          type: string
        defaultSpaceId:
          description: The ID of its space, which equals its own.
          type: string
        createdAt:
          description: When it was created.
          type: string
      required:
        - id
        - name
        - slug
        - defaultSpaceId
        - createdAt
    Thread:
      description: A page of a run's conversation. To follow it, poll with the last `Entry.seq` as the cursor.
      type: object
      properties:
        state:
          description: The state of the conversation.
          type: string
          enum:
            - pending
            - active
            - idle
            - ending
            - ended
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Entry"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - state
        - items
        - nextCursor
    Upload:
      description: An uploaded file. Its URL is valid as a repository or plugin URL in the same tenant.
      type: object
      properties:
        sha256:
          description: SHA-256 of the content, in hex.
          type: string
        sizeBytes:
          description: Size of the content.
          type: integer
          format: int64
        url:
          description: "The URL by which requests name it: paddock-upload://SHA256."
          type: string
      required:
        - sha256
        - sizeBytes
        - url
    UploadList:
      description: A list of uploads, newest first.
      type: object
      properties:
        items:
          description: The uploads.
          type: array
          items:
            $ref: "#/components/schemas/Upload"
      required:
        - items
    Usage:
      description: A run's cumulative model usage.
      type: object
      properties:
        inputTokens:
          description: Tokens sent to the model.
          type: integer
          format: int64
        outputTokens:
          description: Tokens that the model generated.
          type: integer
          format: int64
        requests:
          description: Number of model requests.
          type: integer
          format: int64
        estimatedTokens:
          description: How many of the input and output tokens are estimated from the size of the text, because the model reported no count, as for a cancelled request.
          type: integer
          format: int64
      required:
        - inputTokens
        - outputTokens
        - requests
    VerifyFinding:
      description: An object that a verification did not find intact.
      type: object
      properties:
        status:
          description: "`REPAIRED`, `AT_RISK` or `UNCHECKED`."
          type: string
        kind:
          description: Such as sandbox, snapshot, volume, image or run.
          type: string
        id:
          description: The object's ID.
          type: string
        name:
          description: Name of a volume, or of an image's templates.
          type: string
        tenant:
          description: The tenant that owns it.
          type: string
        message:
          description: What is wrong.
          type: string
        remedy:
          description: What to do about it.
          type: string
      required:
        - status
        - kind
        - message
    VerifyPage:
      description: The result of a few seconds of a verification.
      type: object
      properties:
        section:
          description: What the page covers, such as images or copies.
          type: string
        checked:
          description: Objects checked in this section so far.
          type: integer
        total:
          description: An estimate for the section; 0 if there is none.
          type: integer
        findings:
          description: The objects of this page that were not intact.
          type: array
          items:
            $ref: "#/components/schemas/VerifyFinding"
        cursor:
          description: Cursor of the next page; empty on the last one.
          type: string
      required:
        - section
        - checked
        - findings
    VersionRequest:
      description: The body of a write that needs only the resource's version.
      type: object
      properties:
        version:
          description: The resource's current version; a stale one gets 409.
          type: integer
          format: int64
      required:
        - version
    Workspace:
      description: A checkout that outlives its sandboxes.
      type: object
      properties:
        id:
          description: The Workspace's ID.
          type: string
        projectId:
          description: The Project's ID.
          type: string
        creatorUserId:
          description: The user who created it.
          type: string
        kind:
          description: A Project has one main Workspace, and any number of isolated ones.
          type: string
          enum:
            - main
            - isolated
        title:
          description: A name for display.
          type: string
        baseRef:
          description: The ref that it started from.
          type: string
        baseCommitId:
          description: The starting commit, once the repository is checked out.
          type: string
        desiredState:
          description: The state that was requested.
          type: string
          enum:
            - running
            - stopped
            - deleted
        observedState:
          description: Its actual state.
          type: string
          enum:
            - provisioning
            - starting
            - ready
            - unavailable
            - stopping
            - stopped
            - deleting
            - deleted
        runtimeGeneration:
          description: Increases with each new sandbox.
          type: integer
          format: int64
        admissionOpen:
          description: It accepts new input.
          type: boolean
        operationId:
          description: Unfinished operation.
          type: string
        sandboxId:
          description: Its sandbox in the sandbox API.
          type: string
        error:
          description: Last reported failure, until an operation succeeds.
          $ref: "#/components/schemas/Failure"
        control:
          description: Who may send input.
          $ref: "#/components/schemas/Control"
        plugins:
          description: The status of its plugins.
          type: array
          items:
            $ref: "#/components/schemas/PluginInstance"
        version:
          description: Increases when it changes.
          type: integer
          format: int64
        createdAt:
          description: When it was created.
          type: string
      required:
        - id
        - projectId
        - creatorUserId
        - kind
        - title
        - baseRef
        - desiredState
        - observedState
        - runtimeGeneration
        - admissionOpen
        - control
        - plugins
        - version
        - createdAt
    WorkspaceChange:
      description: A Workspace and the operation that was started on it.
      type: object
      properties:
        resource:
          description: The Workspace.
          $ref: "#/components/schemas/Workspace"
        operation:
          description: The operation; poll it for the outcome.
          $ref: "#/components/schemas/Operation"
      required:
        - resource
        - operation
    WorkspaceForceStop:
      description: A Workspace with its latest force stop, if it had one.
      type: object
      properties:
        resource:
          description: The Workspace.
          $ref: "#/components/schemas/Workspace"
        forceStop:
          description: Its latest force stop.
          $ref: "#/components/schemas/ForceStop"
      required:
        - resource
    WorkspaceList:
      description: A page of Workspaces.
      type: object
      properties:
        items:
          description: The items of this page.
          type: array
          items:
            $ref: "#/components/schemas/Workspace"
        nextCursor:
          description: The value of after for the next page; empty on the last.
          type: string
      required:
        - items
        - nextCursor
  responses:
    Refusal:
      description: The request was rejected or failed. The status gives the class of the error, and error.code identifies it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Refusal"
  securitySchemes:
    user:
      type: http
      scheme: bearer
      description: An API key, or a JWT as the bearer token. A gateway sends its own JWT as the bearer token and the user's JWT in X-Ora-User-Token.
    user2:
      type: apiKey
      in: header
      name: X-API-KEY
      description: An API key, or a JWT as the bearer token. A gateway sends its own JWT as the bearer token and the user's JWT in X-Ora-User-Token.
