// A controller made of @grpc/grpc-js and the .proto files. node_test.go runs it
// against a new `paddock cloud`. Each test goes on from the one before.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, readdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { test } from 'node:test'

const { MODULES, CERTS, CONTROL, API, API_KEY, CLOUD_PID } = process.env
const require = createRequire(`${MODULES}/`)
const grpc = require('@grpc/grpc-js')
const loader = require('@grpc/proto-loader')

const files = readdirSync('../../proto/ora/cloud/internal/v1').map(name => `ora/cloud/internal/v1/${name}`)
const definition = loader.loadSync(files, { includeDirs: ['../../proto'], longs: String, enums: String, oneofs: true })
const v1 = grpc.loadPackageDefinition(definition).ora.cloud.internal.v1

// google.rpc.Status, which grpc-js leaves to its user.
const { Status } = loader.fromJSON({
  nested: {
    Status: { fields: { code: { id: 1, type: 'int32' }, details: { id: 3, type: 'Any', rule: 'repeated' } } },
    Any: { fields: { typeUrl: { id: 1, type: 'string' }, value: { id: 2, type: 'bytes' } } },
  },
})

// connect returns every RPC by its name. Unary ones return promises.
function connect(id, certificate = 'controller') {
  const pems = certificate ? ['ca.crt', `${certificate}.key`, `${certificate}.crt`] : ['ca.crt']
  const credentials = grpc.credentials.createSsl(...pems.map(name => readFileSync(`${CERTS}/${name}`)))
  const metadata = new grpc.Metadata()
  metadata.set('x-ora-controller-id', id)
  const rpcs = {}
  for (const Service of Object.values(v1).filter(v => v.service)) {
    // Node refuses an IP address as the TLS server name.
    const client = new Service(CONTROL, credentials, { 'grpc.ssl_target_name_override': 'localhost' })
    for (const [name, method] of Object.entries(Service.service)) {
      rpcs[name] = request => method.responseStream
        ? client[name](request, metadata)
        : new Promise((resolve, reject) => client[name](request, metadata, (err, answer) => (err ? reject(err) : resolve(answer))))
    }
  }
  return rpcs
}

function refused(call, status, code, message) {
  return assert.rejects(call, err => {
    assert.deepEqual([grpc.status[err.code], err.details], [status, message])
    const { details } = Status.deserialize(err.metadata.get('grpc-status-details-bin')[0])
    const detail = details.find(d => d.typeUrl === 'type.googleapis.com/ora.cloud.internal.v1.ErrorDetail')
    assert.equal(v1.ErrorDetail.deserialize(detail.value).code, `ERROR_CODE_${code}`)
    return true
  })
}

async function api(path, body) {
  const headers = { 'X-API-KEY': API_KEY, 'Idempotency-Key': randomUUID() }
  const response = await fetch(API + path, { method: body ? 'POST' : 'GET', headers, body: JSON.stringify(body) })
  const answer = await response.json()
  assert.ok(response.ok, JSON.stringify(answer))
  return answer
}

// watch returns a function that waits for a kind of signal, or for the stream's
// end, which is undefined.
async function watch(controller, epoch) {
  const stream = controller.Watch({ epoch })
  stream.on('error', () => {}) // once() and the iterator report it
  await once(stream, 'metadata')
  const signals = stream[Symbol.asyncIterator]()
  return async kind => {
    for (;;) {
      const { value, done } = await signals.next()
      if (done || value.signal === kind) return value?.[kind]
    }
  }
}

const first = connect('first')
const second = connect('second')
const write = (rpc, fields) => first[rpc]({ submissionId: randomUUID(), epoch, ...fields })
const claimOf = operation => ({ operationId: operation.id, version: operation.version })
const node = { nodeId: 'node', nodeIncarnationId: 'one' }
const clone = { repository: 'https://git.invalid/site.git', branch: 'main' }
let epoch, next, operation

test('only a controller certificate is admitted', async () => {
  await assert.rejects(connect('first', null).AcquireLease({}), { code: grpc.status.UNAVAILABLE })
  await refused(connect('stranger', 'controller-stranger').AcquireLease({}), 'PERMISSION_DENIED', 'SERVICE_FORBIDDEN', 'service_forbidden')
})

test('the lease has one holder', async () => {
  const { lease } = await first.AcquireLease({})
  epoch = lease.epoch
  assert.deepEqual([lease.holderId, epoch], ['first', '1'])
  assert.ok(lease.expiresAt.seconds * 1000 > Date.now())
  assert.equal((await first.RenewLease({ epoch })).lease.epoch, epoch)
  await refused(second.AcquireLease({}), 'FAILED_PRECONDITION', 'LEASE_HELD', 'lease_held')
  await refused(first.RenewLease({ epoch: '9223372036854775807' }), 'FAILED_PRECONDITION', 'STALE_CONTROLLER', 'stale_controller')
})

test('a new Project is signalled and claimed', async () => {
  assert.deepEqual(await first.ClaimOperation({ epoch }), {})
  assert.deepEqual(await first.ClaimWork({ epoch }), {})
  next = await watch(first, epoch)
  const made = await api('/projects', { name: 'site', repositoryUrl: clone.repository, defaultBranch: clone.branch })
  assert.equal((await next('operationAvailable')).operationId, made.operation.id)
  const { snapshot } = await first.ClaimOperation({ epoch })
  operation = snapshot.operation
  assert.deepEqual([operation.id, operation.kind], [made.operation.id, 'OPERATION_KIND_CREATE_PROJECT'])
  assert.equal(snapshot.project.repositoryUrl, clone.repository)
})

test('its sandbox is ensured and its Node bound', async () => {
  const planned = await write('PlanEffect', { ...claimOf(operation), kind: 'EFFECT_KIND_SANDBOX_ENSURE', workspaceId: operation.workspaceId })
  const sandboxInstanceId = planned.effect.id
  const recorded = await write('RecordEffectResult', {
    ...claimOf(planned.operation), effectId: sandboxInstanceId, state: 'EFFECT_STATE_SUCCEEDED', externalId: 'box',
    evidence: { sandboxEnsured: { sandboxInstanceId, nodeId: node.nodeId } },
  })
  const advanced = await write('AdvanceOperation', claimOf(recorded.operation))
  await write('RegisterNode', { sandboxInstanceId, generation: 1, node, protocolVersion: 1 })
  operation = (await write('AdvanceOperation', claimOf(advanced.operation))).operation
  assert.equal(operation.step, 'OPERATION_STEP_CLONE')
  await write('AcknowledgeBinding', (await first.ListBindings({ epoch })).bindings[0])
})

test('a dispatch is replayed, and its result opens the Workspace', async () => {
  const execution = { operationId: operation.id, executionId: 'clone' }
  const dispatch = { ...execution, submissionId: 'dispatch', nodeId: node.nodeId, input: { clone } }
  await refused(write('RecordDispatch', { ...dispatch, executionId: '' }), 'INVALID_ARGUMENT', 'INVALID_INPUT', 'invalid_dispatch')
  const answer = await write('RecordDispatch', dispatch)
  assert.deepEqual(answer.record.input.clone, clone)
  await refused(write('RecordDispatch', { ...dispatch, executionId: 'other' }), 'ABORTED', 'CONFLICT', 'submission_conflict')
  assert.deepEqual((await second.ListPendingDispatches({})).records, [answer.record])
  await refused(second.GetDispatch({ executionId: 'other' }), 'NOT_FOUND', 'NOT_FOUND', 'not_found')

  const cloneReady = { path: '/work', commit: 'c'.repeat(40) }
  await write('TakeOverNodeEvent', { ...execution, sequence: 1, event: Buffer.from([0, 255]), result: { node, cloneReady } })
  await write('AdvanceOperation', claimOf(operation))
  assert.deepEqual(await write('RecordDispatch', dispatch), answer)
  const workspace = await api(`/workspaces/${operation.workspaceId}`)
  assert.deepEqual([workspace.observedState, workspace.baseCommitId], ['ready', cloneReady.commit])
})

test('a successor fences the holder and ends its Watch', async () => {
  const ended = refused(next('drain'), 'FAILED_PRECONDITION', 'STALE_CONTROLLER', 'stale_controller')
  await first.ReleaseLease({ epoch })
  assert.equal((await second.AcquireLease({})).lease.epoch, '2')
  await ended
  await refused(first.ClaimOperation({ epoch }), 'FAILED_PRECONDITION', 'STALE_CONTROLLER', 'stale_controller')
})

test('a server that stops sends Drain and ends the stream with OK', async () => {
  next = await watch(second, 2)
  process.kill(Number(CLOUD_PID), 'SIGTERM')
  assert.deepEqual(await next('drain'), {})
  assert.equal(await next('drain'), undefined)
})
