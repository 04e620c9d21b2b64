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
                $ref: "#/components/schemas/Run"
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
              schema: {}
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
                $ref: "#/components/schemas/Diff"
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
              schema: {}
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
              schema: {}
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
              schema: {}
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
          $ref: "#/components/responses/Refusal"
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
            schema: {}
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
      type: object
      properties:
        name:
          type: string
        version:
          type: string
        sha256:
          type: string
        protocols:
          type: array
          items:
            type: string
            enum:
              - openai
              - anthropic
              - gemini
        updatedAt:
          type: string
      required:
        - name
        - version
        - sha256
        - protocols
        - updatedAt
    AgentConfiguration:
      type: object
      properties:
        agentId:
          type: string
        declarationDigest:
          type: string
      required:
        - agentId
        - declarationDigest
    AgentList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Agent"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    AgentRequest:
      type: object
      properties:
        version:
          type: string
        sha256:
          type: string
        protocols:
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
      type: object
      properties:
        force:
          type: boolean
    ChangeCounts:
      type: object
      properties:
        filesChanged:
          type: integer
        insertions:
          type: integer
        deletions:
          type: integer
      required:
        - filesChanged
        - insertions
        - deletions
    CheckResult:
      type: object
      properties:
        state:
          type: string
          enum:
            - running
            - passed
            - failed
            - timed_out
            - not_run
        exitCode:
          type: integer
        milliseconds:
          type: integer
          format: int64
        output:
          type: string
      required:
        - state
        - exitCode
        - milliseconds
        - output
    ContentBlock:
      type: object
      properties:
        type:
          type: string
        text:
          type: string
      required:
        - type
        - text
    Control:
      type: object
      properties:
        state:
          type: string
          enum:
            - idle
            - acquiring
            - held
            - maintenance
            - draining
            - reconciling
        controlEpoch:
          type: integer
          format: int64
        holderUserId:
          type: string
        sessionId:
          type: string
        expiresAt:
          type: string
        version:
          type: integer
          format: int64
      required:
        - state
        - controlEpoch
        - version
    CreateProjectRequest:
      type: object
      properties:
        name:
          type: string
        repositoryUrl:
          type: string
        defaultBranch:
          type: string
        credentialRefId:
          type: string
      required:
        - name
        - repositoryUrl
        - defaultBranch
    CreateRunRequest:
      type: object
      properties:
        executorType:
          type: string
          enum:
            - agent
        executorId:
          type: string
        input:
          $ref: "#/components/schemas/RunInput"
      required:
        - executorType
        - executorId
        - input
    CreateTenantRequest:
      type: object
      properties:
        name:
          type: string
        slug:
          type: string
      required:
        - name
        - slug
    CreateWorkspaceRequest:
      type: object
      properties:
        title:
          type: string
        baseRef:
          type: string
      required:
        - title
    Credential:
      type: object
      properties:
        name:
          type: string
        host:
          type: string
        username:
          type: string
        forge:
          type: string
        allowPush:
          type: boolean
        appId:
          type: string
        committer:
          type: string
        updatedAt:
          type: string
      required:
        - name
        - host
        - username
        - allowPush
        - updatedAt
    CredentialList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Credential"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    CredentialRequest:
      type: object
      properties:
        host:
          type: string
        username:
          type: string
        password:
          type: string
        forge:
          type: string
        allowPush:
          type: boolean
        appId:
          type: string
        committer:
          type: string
      required:
        - host
        - password
    Delivery:
      type: object
      properties:
        state:
          type: string
          enum:
            - pending
            - saved
            - unchanged
            - failed
            - skipped
        attempts:
          type: integer
        errorCode:
          type: string
        revision:
          $ref: "#/components/schemas/Revision"
        autosavedAt:
          type: string
        autosaveError:
          type: string
      required:
        - state
        - attempts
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
    Diff:
      type: object
      properties:
        filesChanged:
          type: integer
        insertions:
          type: integer
        deletions:
          type: integer
        files:
          type: array
          items:
            $ref: "#/components/schemas/FileDiff"
        warning:
          type: string
        otherRefs:
          type: array
          items:
            type: string
        otherRefCount:
          type: integer
        unfinished:
          type: string
      required:
        - filesChanged
        - insertions
        - deletions
        - files
    Download:
      type: object
      properties:
        target:
          type: string
        url:
          type: string
        sha256:
          type: string
      required:
        - url
        - sha256
    DraftRunRequest:
      type: object
      properties:
        from:
          type: string
        instructions:
          type: string
        credential:
          type: string
      required:
        - from
    EgressEntry:
      type: object
      properties:
        name:
          type: string
        port:
          type: integer
        protocol:
          type: string
        verdict:
          type: string
        reason:
          type: string
        allow_out:
          type: string
        count:
          type: integer
          format: int64
        sent_bytes:
          type: integer
          format: int64
        received_bytes:
          type: integer
          format: int64
        secrets:
          type: array
          items:
            type: string
        first_at:
          type: string
        last_at:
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
      type: object
      properties:
        entries:
          type: array
          items:
            $ref: "#/components/schemas/EgressEntry"
        dropped:
          type: integer
          format: int64
      required:
        - entries
        - dropped
    EgressSummary:
      type: object
      properties:
        blocked:
          type: array
          items:
            type: string
    EmptyRequest:
      type: object
      properties: {}
    Entry:
      type: object
      properties:
        seq:
          type: integer
          format: int64
        source:
          type: string
        kind:
          type: string
        turnId:
          type: string
        status:
          type: string
        content:
          type: array
          items:
            $ref: "#/components/schemas/ContentBlock"
        record: {}
        recordBase64:
          type: string
          contentEncoding: base64
        truncated:
          type: boolean
        createdAt:
          type: string
      required:
        - seq
        - source
        - kind
        - createdAt
    Failure:
      type: object
      properties:
        code:
          type: string
        message:
          type: string
        remedy:
          type: string
      required:
        - code
        - message
        - remedy
    FileDiff:
      type: object
      properties:
        path:
          type: string
        insertions:
          type: integer
        deletions:
          type: integer
        binary:
          type: boolean
        patch:
          type: string
      required:
        - path
        - insertions
        - deletions
        - binary
    ForceStop:
      type: object
      properties:
        id:
          type: string
        actorUserId:
          type: string
        reason:
          type: string
        state:
          type: string
          enum:
            - registered
            - succeeded
        version:
          type: integer
          format: int64
        createdAt:
          type: string
      required:
        - id
        - actorUserId
        - reason
        - state
        - version
        - createdAt
    ForceStopRequest:
      type: object
      properties:
        version:
          type: integer
          format: int64
        reason:
          type: string
        impactConfirmed:
          type: boolean
      required:
        - version
        - reason
        - impactConfirmed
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
    MCPServer:
      type: object
      properties:
        name:
          type: string
        type:
          type: string
        command:
          type: string
        args:
          type: array
          items:
            type: string
        env:
          type: object
          additionalProperties:
            type: string
        url:
          type: string
        headers:
          type: object
          additionalProperties:
            type: string
      required:
        - name
    Member:
      type: object
      properties:
        userId:
          type: string
        role:
          type: string
          enum:
            - admin
            - member
        status:
          type: string
          enum:
            - active
            - disabled
      required:
        - userId
        - role
        - status
    MemberList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Member"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    MemberRequest:
      type: object
      properties:
        role:
          type: string
          enum:
            - admin
            - member
        status:
          type: string
          enum:
            - active
            - disabled
      required:
        - role
    MessageRequest:
      type: object
      properties:
        content:
          type: array
          items:
            $ref: "#/components/schemas/ContentBlock"
      required:
        - content
    Model:
      type: object
      properties:
        name:
          type: string
        protocol:
          type: string
          enum:
            - openai
            - anthropic
            - gemini
        url:
          type: string
        model:
          type: string
        hasKey:
          type: boolean
        tokenBudget:
          type: integer
          format: int64
        operatorAdded:
          type: boolean
        updatedAt:
          type: string
        provider:
          type: string
        api:
          type: string
        baseUrl:
          type: string
        keyHeader:
          type: string
        contextSize:
          type: integer
          format: int64
        outputLimit:
          type: integer
          format: int64
        imageInput:
          type: boolean
        allowProviderTools:
          type: boolean
        protocols:
          type: array
          items:
            type: string
            enum:
              - openai
              - anthropic
              - gemini
        drop:
          type: array
          items:
            type: string
        pass:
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
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Model"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    ModelRequest:
      type: object
      properties:
        protocol:
          type: string
          enum:
            - openai
            - anthropic
            - gemini
        url:
          type: string
        model:
          type: string
        key:
          type: string
        tokenBudget:
          type: integer
          format: int64
        provider:
          type: string
        api:
          type: string
        baseUrl:
          type: string
        keyHeader:
          type: string
        contextSize:
          type: integer
          format: int64
        outputLimit:
          type: integer
          format: int64
        imageInput:
          type: boolean
        allowProviderTools:
          type: boolean
      required:
        - model
    ModelRulesRequest:
      type: object
      properties:
        drop:
          type: array
          items:
            type: string
        pass:
          type: array
          items:
            type: string
        remove:
          type: array
          items:
            type: string
    ModelTest:
      type: object
      properties:
        api:
          type: string
        baseUrl:
          type: string
        milliseconds:
          type: integer
          format: int64
        inputTokens:
          type: integer
          format: int64
        outputTokens:
          type: integer
          format: int64
        error:
          $ref: "#/components/schemas/Failure"
        estimatedTokens:
          type: integer
          format: int64
        toolCalled:
          type: boolean
        warning:
          type: string
      required:
        - api
        - baseUrl
        - milliseconds
        - inputTokens
        - outputTokens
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
    Operation:
      type: object
      properties:
        id:
          type: string
        projectId:
          type: string
        workspaceId:
          type: string
        actorUserId:
          type: string
        kind:
          type: string
        state:
          type: string
          enum:
            - queued
            - running
            - retry_wait
            - blocked
            - succeeded
            - failed
        step:
          type: string
        errorCode:
          type: string
        retryAt:
          type: string
        version:
          type: integer
          format: int64
        createdAt:
          type: string
        updatedAt:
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
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Operation"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    Plugin:
      type: object
      properties:
        identifier:
          type: string
        pluginVersion:
          type: string
        universal:
          $ref: "#/components/schemas/Download"
        targets:
          type: array
          items:
            $ref: "#/components/schemas/Download"
        agent:
          $ref: "#/components/schemas/AgentConfiguration"
      required:
        - identifier
        - pluginVersion
    PluginInstance:
      type: object
      properties:
        identifier:
          type: string
        pluginVersion:
          type: string
        errorCode:
          type: string
      required:
        - identifier
        - pluginVersion
    PluginList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Plugin"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    Project:
      type: object
      properties:
        id:
          type: string
        tenantId:
          type: string
        ownerUserId:
          type: string
        name:
          type: string
        repositoryUrl:
          type: string
        defaultBranch:
          type: string
        credentialRefId:
          type: string
        state:
          type: string
          enum:
            - provisioning
            - active
            - deleting
            - deleted
        version:
          type: integer
          format: int64
        createdAt:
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
      type: object
      properties:
        resource:
          $ref: "#/components/schemas/Project"
        workspace:
          $ref: "#/components/schemas/Workspace"
        operation:
          $ref: "#/components/schemas/Operation"
      required:
        - resource
        - operation
    ProjectList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Project"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    Publication:
      type: object
      properties:
        state:
          type: string
          enum:
            - pending
            - published
            - failed
        branch:
          type: string
        url:
          type: string
        number:
          type: integer
          format: int64
        commitId:
          type: string
        error:
          $ref: "#/components/schemas/Failure"
        waiting:
          $ref: "#/components/schemas/Failure"
      required:
        - state
        - branch
    PublishRequest:
      type: object
      properties:
        allowCiChanges:
          type: boolean
        newBranch:
          type: boolean
        credential:
          type: string
        branch:
          type: string
        allowConfidential:
          type: boolean
    Refusal:
      type: object
      properties:
        code:
          type: string
        params:
          type: object
          additionalProperties:
            type: string
        requestId:
          type: string
        error:
          $ref: "#/components/schemas/Detail"
      required:
        - code
        - params
        - requestId
        - error
    Revision:
      type: object
      properties:
        id:
          type: string
        baseCommitId:
          type: string
        finalCommitId:
          type: string
        ref:
          type: string
        bundle:
          $ref: "#/components/schemas/StoredObject"
        history:
          $ref: "#/components/schemas/StoredObject"
        changes:
          $ref: "#/components/schemas/ChangeCounts"
        autosavedAt:
          type: string
      required:
        - id
        - baseCommitId
        - finalCommitId
        - ref
        - history
    Run:
      type: object
      properties:
        id:
          type: string
        projectId:
          type: string
        kind:
          type: string
          enum:
            - issue
            - workflow
            - standalone
        subjectId:
          type: string
        actorUserId:
          type: string
        executorType:
          type: string
        executorId:
          type: string
        baseRef:
          type: string
        status:
          type: string
          enum:
            - queued
            - dispatched
            - running
            - completed
            - failed
            - cancelled
        phase:
          type: string
          enum:
            - provisioning
            - starting
            - running
            - delivering
            - releasing
            - done
        threadState:
          type: string
          enum:
            - pending
            - active
            - idle
            - ending
            - ended
        endReason:
          type: string
        errorCode:
          type: string
        residual:
          type: boolean
        delivery:
          $ref: "#/components/schemas/Delivery"
        publication:
          $ref: "#/components/schemas/Publication"
        version:
          type: integer
          format: int64
        createdAt:
          type: string
        checkResult:
          $ref: "#/components/schemas/CheckResult"
        endedAt:
          type: string
        prompt:
          type: string
        repository:
          type: string
        repositoryName:
          type: string
        ref:
          type: string
        credential:
          type: string
        agent:
          type: string
        model:
          type: string
        template:
          type: string
        cpuMillis:
          type: integer
          format: int64
        memoryBytes:
          type: integer
          format: int64
        network:
          $ref: "#/components/schemas/NetworkConfig"
        mcp:
          $ref: "#/components/schemas/RunMCP"
        tokenBudget:
          type: integer
          format: int64
        resume:
          type: string
        keepOpen:
          type: boolean
        timeoutSeconds:
          type: integer
          format: int64
        publish:
          $ref: "#/components/schemas/RunPublish"
        gitName:
          type: string
        gitEmail:
          type: string
        check:
          type: string
        checkTimeoutSeconds:
          type: integer
          format: int64
        noConversation:
          type: boolean
        diskBytes:
          type: integer
          format: int64
        silenceTimeoutSeconds:
          type: integer
          format: int64
        setup:
          $ref: "#/components/schemas/RunSetup"
        start:
          type: string
        startOptional:
          type: string
        agentVersion:
          type: string
        sandboxId:
          type: string
        baseCommitId:
          type: string
        usage:
          $ref: "#/components/schemas/Usage"
        error:
          $ref: "#/components/schemas/Failure"
        warning:
          $ref: "#/components/schemas/Failure"
        setupStatus:
          type: string
        egress:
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
      type: object
      properties:
        prompt:
          type: string
        repository:
          type: string
        ref:
          type: string
        resume:
          type: string
        warnings:
          type: array
          items:
            type: string
      required:
        - prompt
        - repository
        - warnings
    RunInput:
      type: object
      properties:
        projectId:
          type: string
        prompt:
          type: string
        baseRef:
          type: string
        resumeRunId:
          type: string
        gitName:
          type: string
        gitEmail:
          type: string
        modelBindingId:
          type: string
      required:
        - projectId
        - prompt
    RunList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Run"
        nextCursor:
          type: string
      required:
        - items
        - nextCursor
    RunMCP:
      type: object
      properties:
        servers:
          type: array
          items:
            $ref: "#/components/schemas/MCPServer"
      required:
        - servers
    RunPublish:
      type: object
      properties:
        allowCiChanges:
          type: boolean
        disabled:
          type: boolean
        branch:
          type: string
        allowConfidential:
          type: boolean
    RunSetup:
      type: object
      properties:
        command:
          type: string
        network:
          $ref: "#/components/schemas/NetworkConfig"
        noCache:
          type: boolean
        disabled:
          type: boolean
    Selection:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Plugin"
        version:
          type: integer
          format: int64
      required:
        - items
        - version
    SelectionRequest:
      type: object
      properties:
        identifier:
          type: string
        pluginVersion:
          type: string
        version:
          type: integer
          format: int64
      required:
        - identifier
        - version
    SessionRequest:
      type: object
      properties:
        version:
          type: integer
          format: int64
        sessionId:
          type: string
      required:
        - version
        - sessionId
    StartRunRequest:
      type: object
      properties:
        prompt:
          type: string
        repository:
          type: string
        repositoryName:
          type: string
        ref:
          type: string
        credential:
          type: string
        agent:
          type: string
        model:
          type: string
        template:
          type: string
        cpuMillis:
          type: integer
          format: int64
        memoryBytes:
          type: integer
          format: int64
        network:
          $ref: "#/components/schemas/NetworkConfig"
        mcp:
          $ref: "#/components/schemas/RunMCP"
        tokenBudget:
          type: integer
          format: int64
        resume:
          type: string
        keepOpen:
          type: boolean
        timeoutSeconds:
          type: integer
          format: int64
        publish:
          $ref: "#/components/schemas/RunPublish"
        gitName:
          type: string
        gitEmail:
          type: string
        check:
          type: string
        checkTimeoutSeconds:
          type: integer
          format: int64
        noConversation:
          type: boolean
        diskBytes:
          type: integer
          format: int64
        silenceTimeoutSeconds:
          type: integer
          format: int64
        setup:
          $ref: "#/components/schemas/RunSetup"
        start:
          type: string
        startOptional:
          type: string
    StoredObject:
      type: object
      properties:
        key:
          type: string
        sizeBytes:
          type: integer
          format: int64
        sha256:
          type: string
      required:
        - key
        - sizeBytes
        - sha256
    Tenant:
      type: object
      properties:
        id:
          type: string
        name:
          type: string
        slug:
          type: string
        defaultSpaceId:
          type: string
        createdAt:
          type: string
      required:
        - id
        - name
        - slug
        - defaultSpaceId
        - createdAt
    Thread:
      type: object
      properties:
        state:
          type: string
          enum:
            - pending
            - active
            - idle
            - ending
            - ended
        items:
          type: array
          items:
            $ref: "#/components/schemas/Entry"
        nextCursor:
          type: string
      required:
        - state
        - items
        - nextCursor
    Upload:
      type: object
      properties:
        sha256:
          type: string
        sizeBytes:
          type: integer
          format: int64
        url:
          type: string
      required:
        - sha256
        - sizeBytes
        - url
    UploadList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Upload"
      required:
        - items
    Usage:
      type: object
      properties:
        inputTokens:
          type: integer
          format: int64
        outputTokens:
          type: integer
          format: int64
        requests:
          type: integer
          format: int64
        estimatedTokens:
          type: integer
          format: int64
      required:
        - inputTokens
        - outputTokens
        - requests
    VerifyFinding:
      type: object
      properties:
        status:
          type: string
        kind:
          type: string
        id:
          type: string
        name:
          type: string
        tenant:
          type: string
        message:
          type: string
        remedy:
          type: string
      required:
        - status
        - kind
        - message
    VerifyPage:
      type: object
      properties:
        section:
          type: string
        checked:
          type: integer
        total:
          type: integer
        findings:
          type: array
          items:
            $ref: "#/components/schemas/VerifyFinding"
        cursor:
          type: string
      required:
        - section
        - checked
        - findings
    VersionRequest:
      type: object
      properties:
        version:
          type: integer
          format: int64
      required:
        - version
    Workspace:
      type: object
      properties:
        id:
          type: string
        projectId:
          type: string
        creatorUserId:
          type: string
        kind:
          type: string
          enum:
            - main
            - isolated
        title:
          type: string
        baseRef:
          type: string
        baseCommitId:
          type: string
        desiredState:
          type: string
          enum:
            - running
            - stopped
            - deleted
        observedState:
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
          type: integer
          format: int64
        admissionOpen:
          type: boolean
        operationId:
          type: string
        sandboxId:
          type: string
        error:
          $ref: "#/components/schemas/Failure"
        control:
          $ref: "#/components/schemas/Control"
        plugins:
          type: array
          items:
            $ref: "#/components/schemas/PluginInstance"
        version:
          type: integer
          format: int64
        createdAt:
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
      type: object
      properties:
        resource:
          $ref: "#/components/schemas/Workspace"
        operation:
          $ref: "#/components/schemas/Operation"
      required:
        - resource
        - operation
    WorkspaceForceStop:
      type: object
      properties:
        resource:
          $ref: "#/components/schemas/Workspace"
        forceStop:
          $ref: "#/components/schemas/ForceStop"
      required:
        - resource
    WorkspaceList:
      type: object
      properties:
        items:
          type: array
          items:
            $ref: "#/components/schemas/Workspace"
        nextCursor:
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
