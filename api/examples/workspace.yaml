# Examples for workspace.openapi.yaml, in the form of master.yaml.
- operation: POST /api/v1/tenants/{tenant}/runs
  parameters: {tenant: default}
  request:
    repository: https://git.example.com/site.git
    ref: main
    prompt: Add a footer
    agent: opencode
    model: gpt
    check: test -s footer.html
  status: 202
  response:
    id: &run 01a2b1a1-294e-762b-8aa9-8748385f32e9
    projectId: &project 01a2b1a1-294d-7c11-9d30-5be1c07a44d2
    kind: standalone
    subjectId: ""
    actorUserId: admin
    executorType: agent
    executorId: agent/opencode
    baseRef: main
    status: queued
    phase: provisioning
    threadState: pending
    residual: false
    delivery: {state: pending, attempts: 0}
    usage: {inputTokens: 0, outputTokens: 0, requests: 0}
    version: 1
    createdAt: &time "2026-03-02T09:41:07Z"

- operation: GET /api/v1/tenants/{tenant}/runs/{run}
  parameters: {tenant: default, run: *run}
  status: 200
  response:
    id: *run
    projectId: *project
    kind: standalone
    subjectId: ""
    actorUserId: admin
    executorType: agent
    executorId: agent/opencode
    baseRef: main
    status: completed
    phase: done
    threadState: ended
    residual: false
    delivery: {state: saved, attempts: 1}
    checkResult: {state: passed, exitCode: 0, milliseconds: 40, output: ""}
    usage: {inputTokens: 9140, outputTokens: 212, requests: 3}
    version: 12
    createdAt: *time

- operation: GET /api/v1/tenants/{tenant}/runs/{run}/revision/diff
  parameters: {tenant: default, run: *run}
  status: 200
  response:
    filesChanged: 1
    insertions: 1
    deletions: 0
    files: [{path: footer.html, insertions: 1, deletions: 0, binary: false}]
