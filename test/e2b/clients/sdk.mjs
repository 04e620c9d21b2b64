// The features of the API and the proxy, through the newest SDK and the domain.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import './core.mjs'
import { Sandbox, create, e2b, patient, run, serve, status, unique, until } from './support.mjs'

const text = async (url, options) => (await (await fetch(url, options)).text()).trim()
const state = async (sbx) => (await sbx.getInfo()).state

describe('features', { concurrency: 3 }, () => {
  test('signed file URLs, links, streamed input and metrics', async (t) => {
    const sbx = await create(t)
    const body = new FormData()
    body.append('file', new Blob(['signed']), 'file')
    assert.equal(await status(await sbx.uploadUrl('file'), { method: 'POST', body }), 200)
    assert.equal(await text(await sbx.downloadUrl('file')), 'signed')
    assert.equal(await status(await sbx.downloadUrl('file', { useSignatureExpiration: -100 })), 401)

    await run(sbx, 'ln -s file link')
    assert.deepEqual([(await sbx.files.getInfo('link')).type, (await sbx.files.getInfo('file')).type], ['symlink', 'file'])

    // The echo arrives while the input is still open, so no hop buffers it.
    const cat = await sbx.commands.run('cat', { ...patient, background: true, stdin: true })
    const input = sbx.commands.streamInput(cat.pid, patient)
    await input.send('ping')
    await until('cat answers', () => cat.stdout === 'ping')
    await input.close()
    await cat.kill()

    const start = new Date()
    const [sample] = await sbx.getMetrics()
    assert.ok(sample.memUsed > 0 && sample.memTotal === 128 << 20 && sample.diskTotal > 0 && sample.cpuCount === 1, JSON.stringify(sample))
    assert.deepEqual((await sbx.getMetrics({ start, end: new Date() }))[0], sample)
    assert.deepEqual(await sbx.getMetrics({ start: new Date(1e12), end: new Date(1.1e12) }), [])
  })

  test('port URLs reach loopback and TLS servers, and answer 502 after a kill', async (t) => {
    const sbx = await create(t, { network: { maskRequestHost: 'inner:${PORT}', httpsPorts: [8443] } })
    const url = await serve(sbx)
    assert.equal(await text(url), 'hello')
    assert.equal(await status(`https://${sbx.getHost(8001)}`), 502)

    await sbx.updateNetwork({ allowOut: ['192.0.2.1'], denyOut: [e2b.ALL_TRAFFIC], allowInternetAccess: false })
    let info = await sbx.getInfo()
    assert.deepEqual([info.network.allowOut, info.network.denyOut, info.network.httpsPorts], [['192.0.2.1'], ['0.0.0.0/0'], [8443]])
    await sbx.updateNetwork({})
    info = await sbx.getInfo()
    assert.deepEqual([info.network.allowOut, info.network.denyOut, info.allowInternetAccess], [undefined, undefined, false])
    assert.equal(await text(`${url}cgi-bin/host`), 'inner:8000')

    await run(sbx, 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=inner -out pem -keyout pem')
    const server = await sbx.commands.run('openssl s_server -accept 8443 -cert pem -WWW', { ...patient, background: true })
    await until('the TLS server answers', async () => await text(`https://${sbx.getHost(8443)}/www/index.html`) === 'hello')
    await server.kill()

    await sbx.kill()
    const gone = await fetch(url)
    assert.deepEqual([gone.status, (await gone.json()).message], [502, 'The sandbox was not found'])
  })

  test('a private sandbox needs its traffic token, which also wakes it', async (t) => {
    const sbx = await create(t, { network: { allowPublicTraffic: false }, lifecycle: { onTimeout: 'pause', autoResume: true } })
    const url = await serve(sbx)
    const withToken = { headers: { 'e2b-traffic-access-token': sbx.trafficAccessToken } }
    assert.deepEqual([await status(url), await status(url, withToken)], [403, 200])
    await sbx.setTimeout(1000)
    await until('it pauses', async () => await state(sbx) === 'paused')
    await sbx.pause() // "paused" includes a pause in progress; this waits for its end
    assert.equal(await status(url), 403)
    const woken = Date.now()
    assert.equal(await text(url, withToken), 'hello')
    assert.ok((await sbx.getInfo()).endAt - woken >= 299_000)
  })

  test('a timeout is a deadline that connect can only extend', async (t) => {
    const sbx = await create(t)
    const end = async () => (await sbx.getInfo()).endAt.getTime()
    const first = await end()
    await Sandbox.connect(sbx.sandboxId, { timeoutMs: 1000 })
    assert.equal(await end(), first)
    await Sandbox.connect(sbx.sandboxId, { timeoutMs: 2 * patient.timeoutMs })
    assert.ok(await end() >= first + patient.timeoutMs)
    await sbx.setTimeout(1000)
    await until('it expires while in use', async () => !(await sbx.isRunning()))
    await assert.rejects(sbx.setTimeout(1000), e2b.SandboxNotFoundError)
  })

  test('a pause without memory keeps files and ends processes', async (t) => {
    const sbx = await create(t, { lifecycle: { onTimeout: { action: 'pause', keepMemory: false } } })
    const url = await serve(sbx)
    await sbx.setTimeout(0)
    await until('it pauses', async () => await state(sbx) === 'paused')
    await sbx.connect(patient)
    assert.deepEqual([await run(sbx, 'cat www/index.html'), await status(url)], ['hello', 502])
  })

  test('forks and snapshots copy files and processes', async (t) => {
    const sbx = await create(t)
    await serve(sbx)
    const forks = await sbx.fork({ ...patient, count: 2 })
    assert.equal(new Set(forks.map((fork) => fork.sandboxId)).size, 2)
    for (const fork of forks) {
      assert.equal(await text(`https://${fork.getHost(8000)}`), 'hello')
      assert.equal(await run(fork, 'whoami'), 'user')
      await fork.kill()
    }

    const name = unique()
    const plain = await sbx.createSnapshot({ ...patient, mode: 'filesystem' })
    await sbx.createSnapshot({ ...patient, name })
    await sbx.files.write('version', '2')
    const named = await sbx.createSnapshot({ ...patient, name })
    assert.deepEqual(named.names, [`${name}:default`])
    assert.deepEqual(await Sandbox.listSnapshots({ name }).nextItems(), [named])
    const pages = sbx.listSnapshots({ limit: 1 })
    const all = []
    while (pages.hasNext) all.push(...await pages.nextItems())
    assert.deepEqual(all, [plain, named])

    assert.equal(await run(await create(t, {}, name), 'cat version'), '2')
    assert.equal(await run(await create(t, {}, plain.snapshotId), 'ls'), 'www')
    for (const { snapshotId } of all) {
      assert.deepEqual([await Sandbox.deleteSnapshot(snapshotId), await Sandbox.deleteSnapshot(snapshotId)], [true, false])
    }
  })

  test('lists filter and page, and an idempotency key creates once', async (t) => {
    const metadata = { 'a key&': `${unique()} 100% +=&ü` }
    const once = { metadata, idempotencyKey: unique().padEnd(255, 'x') }
    const first = await create(t, once)
    assert.equal((await create(t, once)).sandboxId, first.sandboxId)
    await assert.rejects(create(t, { ...once, envs: { OTHER: '1' } }), /409/)
    const second = await create(t, { metadata })
    await second.pause()
    const [a, b] = [first.sandboxId, second.sandboxId]

    const pages = async (query, options) => {
      const list = Sandbox.list({ query: { metadata, ...query }, limit: 1, ...options })
      const all = []
      while (list.hasNext) all.push((await list.nextItems()).map((s) => s.sandboxId))
      return all
    }
    assert.deepEqual(await pages(), [[b], [a]])
    assert.deepEqual(await pages({ template: 'base' }, { order: 'asc' }), [[a], [b]])
    assert.deepEqual(await pages({ startedAfter: (await second.getInfo()).startedAt }), [[b]])
    assert.deepEqual(await pages({ template: 'absent' }), [[]])
    assert.deepEqual([await e2b.Template.exists('base'), await e2b.Template.exists('absent')], [true, false])
  })
})
