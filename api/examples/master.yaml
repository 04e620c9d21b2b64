# Examples for master.openapi.yaml, one for each operation at most. A response may leave out optional fields.
# TestOpenAPIExamples makes these calls in order, with its own IDs in place of those here.
- operation: POST /cube/template/from-image
  request: {requestID: build-1, source_image_ref: "registry.example/app:1", alias: app, writable_layer_size: 1Gi}
  status: 200
  response:
    requestID: build-1
    ret: &ok {ret_code: 200, ret_msg: success}
    job: {job_id: job-5d1f, template_id: tpl-83c0, status: PENDING, progress: 0}

- operation: GET /cube/template/from-image
  parameters: {job_id: job-5d1f}
  status: 200
  response:
    requestID: req-1
    ret: *ok
    job: {job_id: job-5d1f, template_id: tpl-83c0, alias: app, status: READY, progress: 100, ready_node_count: 1}

- operation: POST /cube/sandbox
  request:
    requestID: create-1
    template_id: app
    timeout: 900
    wait: 60
    labels: {team: ml}
    containers: [{resources: {cpu: 250m, mem: 256Mi}}]
  status: 200
  response: {requestID: create-1, ret: *ok, sandbox_id: c41e7a90, host_id: host-1}

- operation: GET /cube/sandbox/info
  parameters: {sandbox_id: c41e7a90}
  status: 200
  response:
    requestID: req-1
    ret: *ok
    sandbox: &sandbox
      sandbox_id: c41e7a90
      status: RUNNING
      template_id: tpl-83c0
      host_id: host-1
      milli_cpu: 250
      mem_bytes: 268435456
      disk_bytes: 1073741824
      labels: {team: ml}
      timeout: 900
      generation: 1
      created_at: &time "2026-03-02T09:41:07Z"

- operation: GET /cube/sandbox/list
  parameters: {label: team=ml}
  status: 200
  response: {requestID: req-1, ret: *ok, data: [*sandbox]}

- operation: PUT /cube/sandbox/files
  parameters: {sandbox_id: c41e7a90, path: /tmp/hello.txt}
  request: hello
  status: 200
  response: {requestID: req-1, ret: *ok, path: /tmp/hello.txt, written_bytes: 5}

- operation: POST /cube/sandbox/snapshot
  request: {requestID: snapshot-1, sandbox_id: c41e7a90, name: before}
  status: 200
  response:
    requestID: snapshot-1
    ret: *ok
    snapshot:
      snapshot_id: snap-b7e2
      name: before
      status: READY
      sandbox_id: c41e7a90
      template_id: tpl-83c0
      host_id: host-1
      memory: true
      size_bytes: 4194304
      created_at: *time

- operation: POST /cube/sandbox/exec
  request: {sandbox_id: c41e7a90, command: [sh, -c, "cat hello.txt && rm hello.txt"], cwd: /tmp, timeout_ms: 120000}
  status: 200
  response: |
    {"pid":7}
    {"stdout":"aGVsbG8="}
    {"exit":{"code":0}}

- operation: POST /cube/sandbox/rollback
  request: {sandbox_id: c41e7a90, snapshot_id: snap-b7e2}
  status: 200
  response: &changed {requestID: req-1, ret: *ok, sandbox_id: c41e7a90}

- operation: POST /cube/sandbox/pause
  request: {sandbox_id: c41e7a90}
  status: 200
  response: *changed

- operation: POST /cube/sandbox/resume
  request: {sandbox_id: c41e7a90}
  status: 200
  response: *changed

- operation: GET /cube/sandbox/files
  parameters: {sandbox_id: c41e7a90, path: /tmp/hello.txt}
  status: 200
  response: hello

- operation: POST /cube/sandbox/timeout
  request: {sandbox_id: c41e7a90, timeout: 3600, on_timeout: pause}
  status: 200
  response: *changed

- operation: POST /cube/sandbox/clone
  request: {requestID: clone-1, sandbox_id: c41e7a90, count: 2}
  status: 200
  response:
    requestID: clone-1
    ret: *ok
    created: 2
    failed: 0
    data: [{index: 0, sandbox_id: d90b3f12}, {index: 1, sandbox_id: f27c68ad}]

- operation: DELETE /cube/sandbox
  request: {sandbox_id: c41e7a90}
  status: 200
  response: &done {requestID: req-1, ret: *ok}

- operation: DELETE /cube/snapshot
  request: {snapshot_id: snap-b7e2}
  status: 200
  response: *done

- operation: POST /cube/sandbox/batch
  request: {requestID: batch-1, template_id: app, count: 2, mode: all, containers: [{resources: {cpu: 250m, mem: 256Mi}}]}
  status: 200
  response:
    requestID: batch-1
    ret: *ok
    created: 2
    failed: 0
    data: [{index: 0, sandbox_id: a5d84c07}, {index: 1, sandbox_id: b16f92ce}]

- operation: POST /cube/sandbox/revoke
  request: {create_request_id: batch-1}
  status: 200
  response: *done

- operation: POST /cube/volume
  request: {name: data, size_bytes: 1073741824}
  status: 200
  response:
    requestID: req-1
    ret: *ok
    volume: {name: data, status: AVAILABLE, size_bytes: 1073741824, created_at: *time}

- operation: POST /cube/secret
  request: {name: service, value: TOKEN, domains: [api.example.com]}
  status: 200
  response:
    requestID: req-1
    ret: *ok
    secret: {secret_id: sec_4a9e, name: service, version: 1, domains: [api.example.com], created_at: *time, updated_at: *time}
