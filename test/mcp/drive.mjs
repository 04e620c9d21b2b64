// Run by mcp_test.go, which starts the cluster and one sandbox that belongs to no session.
import assert from 'node:assert/strict'
import http from 'node:http'
import { createRequire } from 'node:module'
import { after, test } from 'node:test'
import { execFileSync } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'

const require = createRequire(process.env.MCP_MODULES + '/')
const { Client } = require('@modelcontextprotocol/sdk/client/index.js')
const { StdioClientTransport } = require('@modelcontextprotocol/sdk/client/stdio.js')

const timeout = 180_000
const foreign = process.env.MCP_FOREIGN
const clients = []
const protocolErrors = [] // includes any line of standard output that is not a message

async function connect(flags = [], env = {}) {
  const client = new Client({ name: 'test', version: '1' })
  clients.push(client)
  client.onerror = (e) => protocolErrors.push(e.message)
  await client.connect(new StdioClientTransport({ command: process.env.MCP_PADDOCK, args: ['mcp', ...flags], env: { ...process.env, ...env } }), { timeout })
  const { tools } = await client.listTools({}, { timeout }) // from now on the client checks results against their schemas
  const call = (name, args = {}, options = {}) => client.callTool({ name, arguments: args }, undefined, { timeout, ...options })
  return {
    tools, call,
    async ok(name, args) {
      const r = await call(name, args)
      assert.ok(!r.isError, r.content[0].text)
      assert.deepEqual(JSON.parse(r.content[0].text), r.structuredContent)
      return r.structuredContent
    },
    async fails(code, name, args) {
      const r = await call(name, args)
      assert.ok(r.isError, `${name} succeeded: ${r.content[0].text}`)
      const failure = JSON.parse(r.content[0].text)
      assert.equal(failure.error.code, code, r.content[0].text)
      assert.ok(failure.error.remedy)
      return failure
    },
  }
}

async function eventually(check) {
  for (const deadline = Date.now() + timeout; !(await check()); await delay(100)) assert.ok(Date.now() < deadline, `never true: ${check}`)
}

// Subdomains of localhost do not resolve everywhere, so the name goes into the Host header.
function get(url, headers = {}) {
  const { host, port } = new URL(url)
  return new Promise((resolve, reject) => {
    http.get({ host: '127.0.0.1', port, agent: false, headers: { ...headers, host } }, async (r) => resolve({ status: r.statusCode, body: (await r.toArray()).join('') })).on('error', reject)
  })
}

after(() => Promise.all(clients.map((c) => c.close())))

test('paddock mcp', async (t) => {
  const mcp = await connect(['--session', 'main', '--max-output-kib', '1'])
  const box = await mcp.ok('create_sandbox', { template: 'base', env: { GREETING: 'hello' } })
  const { sandbox_id } = box
  const run = (command, more) => mcp.ok('run_command', { sandbox_id, command, ...(more?.background ? {} : { timeout_seconds: 150 }), ...more })
  const ids = async (m) => (await m.ok('list_sandboxes')).sandboxes.map((s) => s.sandbox_id)
  const ended = async (file) => (await run(`kill -0 "$(cat ${file})"`)).exit_code !== 0

  await t.test('lists', async () => {
    assert.deepEqual(mcp.tools.map((x) => x.name).sort(), [
      'create_sandbox', 'delete_sandbox', 'fork_sandbox', 'get_port_url', 'list_files', 'list_sandboxes', 'list_templates', 'read_file', 'run_command', 'write_file',
    ])
    assert.deepEqual((await mcp.ok('list_templates')).templates.map((x) => [x.alias, x.status]), [['base', 'READY']])
    assert.deepEqual(await ids(mcp), [sandbox_id])
    assert.equal(box.idle_timeout_seconds, 1800)
  })

  await t.test('commands', async () => {
    const r = await run('echo $GREETING $NAME $PWD; cat >&2; exit 3', { env: { NAME: 'a b' }, cwd: '/tmp', stdin: 'input' })
    assert.deepEqual(r, { exit_code: 3, stdout: { text: 'hello a b /tmp\n', bytes: 15 }, stderr: { text: 'input', bytes: 5 } })
    assert.equal((await run('cat')).exit_code, 0)
    const { stdout } = await run('seq 100000')
    assert.deepEqual([stdout.truncated, stdout.bytes], [true, 588895])
    assert.match(stdout.text, /^1\n2\n[^]*587871 bytes omitted[^]*\n100000\n$/)
    assert.deepEqual((await run(String.raw`printf 'a\377b'`)).stdout, { text: 'a\uFFFDb', bytes: 3, binary: true })
  })

  await t.test('a timeout kills the command and returns its output', async () => {
    // On a slow machine a short timeout can expire before the command prints.
    for (let timeout_seconds = 1; ; timeout_seconds *= 2) {
      const failure = await mcp.fails('deadline_exceeded', 'run_command', { sandbox_id, command: 'echo $$ >/tmp/slow; echo so far; exec sleep 9999', timeout_seconds })
      if (failure.stdout?.text === 'so far\n') break
      assert.ok(timeout_seconds < 60)
    }
    await eventually(() => ended('/tmp/slow'))
  })

  await t.test('canceling kills the command', async () => {
    const abort = new AbortController()
    const call = mcp.call('run_command', { sandbox_id, command: 'echo $$ >/tmp/canceled; exec sleep 9999', timeout_seconds: 3600 }, { signal: abort.signal })
    await eventually(async () => (await run('test -s /tmp/canceled')).exit_code === 0)
    abort.abort()
    await assert.rejects(call)
    await eventually(() => ended('/tmp/canceled'))
  })

  await t.test('files', async () => {
    const text = '€'.repeat(1000)
    const binary = Buffer.from(Array.from({ length: 2048 }, (_, i) => i % 256))
    for (const [path, bytes, encoding, reads] of [['/new/text', Buffer.from(text), 'utf-8', 3], ['/new/binary', binary, 'base64', 2], ['/new/empty', Buffer.alloc(0), 'utf-8', 1]]) {
      assert.deepEqual(await mcp.ok('write_file', { sandbox_id, path, content: bytes.toString(encoding), encoding }), { bytes: bytes.length })
      const parts = []
      for (let r = { truncated: true, next_offset: 0 }; r.truncated;) {
        r = await mcp.ok('read_file', { sandbox_id, path, offset: r.next_offset })
        assert.equal(r.encoding, encoding)
        parts.push(Buffer.from(r.content, encoding))
      }
      assert.deepEqual([parts.length, Buffer.concat(parts)], [reads, bytes])
    }
  })

  await t.test('directories', async () => {
    const path = '/tmp/a $(b) *'
    await run('mkdir -p "$D/sub" && cd "$D" && touch .hidden ./-n "two\nlines" && ln -s missing link', { env: { D: path } })
    assert.deepEqual(await mcp.ok('list_files', { sandbox_id, path }), {
      truncated: false,
      entries: [['-n', 'file'], ['.hidden', 'file'], ['link', 'symlink'], ['sub', 'directory'], ['two\nlines', 'file']].map(([name, type]) => ({ name, type })),
    })
    assert.deepEqual(await mcp.ok('list_files', { sandbox_id, path: path + '/sub' }), { entries: [], truncated: false })
    await run('mkdir /tmp/many && cd /tmp/many && touch $(seq 200)')
    await mcp.ok('run_command', { sandbox_id, command: 'mkdir -p /tmp/real/sub && ln -s real/sub /tmp/hop' })
    await mcp.ok('write_file', { sandbox_id, path: '/tmp/hop/../beside', content: 'text' })
    assert.deepEqual((await mcp.ok('list_files', { sandbox_id, path: '/tmp/hop/..' })).entries.map((e) => e.name), ['beside', 'sub'])
    assert.equal((await mcp.ok('read_file', { sandbox_id, path: '/tmp/real/beside' })).content, 'text')
    const many = await mcp.ok('list_files', { sandbox_id, path: '/tmp/many' })
    assert.ok(many.truncated && many.entries.length > 10 && JSON.stringify(many.entries).length <= 1024)
  })

  await t.test('a port URL reaches a server on loopback, also in a fork', async () => {
    await mcp.ok('write_file', { sandbox_id, path: '/www/index.html', content: 'parent' })
    assert.ok((await run('exec httpd -f -p 127.0.0.1:8000 -h /www', { background: true })).pid > 0)
    const { url, headers } = await mcp.ok('get_port_url', { sandbox_id, port: 8000 })
    assert.equal(headers, undefined)
    await eventually(async () => (await get(url)).body === 'parent')

    const fork = await mcp.ok('fork_sandbox', { sandbox_id })
    assert.equal(fork.idle_timeout_seconds, 1800)
    const child = { sandbox_id: fork.sandbox_id }
    await mcp.ok('write_file', { ...child, path: '/www/index.html', content: 'child' })
    const childURL = (await mcp.ok('get_port_url', { ...child, port: 8000 })).url
    await eventually(async () => (await get(childURL)).body === 'child')
    assert.equal((await get(url)).body, 'parent')
    await mcp.ok('delete_sandbox', child)
    assert.deepEqual(await ids(mcp), [sandbox_id])
  })

  await t.test('a port of a non-public sandbox needs the headers', async () => {
    const closed = await connect(['--no-public-traffic', '--template', 'base'])
    const { sandbox_id } = await closed.ok('create_sandbox')
    await closed.ok('run_command', { sandbox_id, command: 'cd /tmp && echo hi >index.html && exec httpd -f -p 8000', background: true })
    const { url, headers } = await closed.ok('get_port_url', { sandbox_id, port: 8000 })
    await eventually(async () => (await get(url, headers)).body === 'hi\n')
    assert.equal((await get(url)).status, 403)
    await closed.ok('delete_sandbox', { sandbox_id })
  })

  await t.test('failures have a code and a remedy', async () => {
    await mcp.fails('template_not_found', 'create_sandbox', { template: 'missing' })
    await mcp.fails('file_not_found', 'read_file', { sandbox_id, path: '/missing' })
    await mcp.fails('file_not_found', 'list_files', { sandbox_id, path: '/missing' })
    for (const [name, args] of [
      ['create_sandbox', {}],
      ['create_sandbox', { template: 'base', idle_timeout_seconds: -1 }],
      ['create_sandbox', { template: 'base', misspelled: 1 }],
      ['run_command', { sandbox_id }],
      ['run_command', { sandbox_id, command: ['ls'] }],
      ['run_command', { sandbox_id, command: 'true', timeout_seconds: 3601 }],
      ['read_file', { sandbox_id, path: '' }],
      ['read_file', { sandbox_id, path: '/etc/passwd', offset: -1 }],
      ['list_files', { sandbox_id, path: '/etc/passwd' }],
      ['list_files', { sandbox_id, path: '/etc/passwd/below' }],
      ['read_file', { sandbox_id, path: '/etc/passwd/below' }],
      ['write_file', { sandbox_id, path: '/x', content: '!', encoding: 'base64' }],
      ['write_file', { sandbox_id, path: '/x', content: 'x'.repeat((4 << 20) + 1) }],
      ['get_port_url', { sandbox_id, port: 49983 }],
    ]) await mcp.fails('invalid_input', name, args)
    assert.deepEqual(await ids(mcp), [sandbox_id])
    await (await connect([], { PADDOCK_API_KEY: 'e2b_' + '0'.repeat(40) })).fails('unauthenticated', 'list_templates')
  })

  await t.test('other sandboxes are out of reach unless a flag allows them', async () => {
    const other = await connect()
    assert.deepEqual(await ids(other), [])
    const examples = { command: 'true', path: '/tmp', content: '', port: 80 }
    for (const { name, inputSchema: { required = [] } } of other.tools.filter((x) => x.inputSchema.properties.sandbox_id)) {
      for (const id of [foreign, sandbox_id]) {
        await other.fails('sandbox_not_found', name, { ...Object.fromEntries(required.map((key) => [key, examples[key]])), sandbox_id: id })
      }
    }
    assert.deepEqual(await ids(await connect(['--session', 'main'])), [sandbox_id])

    const all = await connect(['--all-sandboxes', '--session', 'all', '--timeout', '1h'])
    assert.deepEqual((await ids(all)).sort(), [foreign, sandbox_id].sort())
    const fork = await all.ok('fork_sandbox', { sandbox_id: foreign })
    assert.equal(fork.idle_timeout_seconds, 3600)
    await (await connect(['--session', 'all'])).ok('delete_sandbox', { sandbox_id: fork.sandbox_id })
  })

  await t.test('every tool takes a name, and only of its own session', async () => {
    const request = { template: 'base', name: 'notes', reuse: true }
    const named = await mcp.ok('create_sandbox', request)
    const again = await mcp.ok('create_sandbox', request)
    assert.deepEqual([named.name, named.reused, again.sandbox_id, again.reused], ['notes', undefined, named.sandbox_id, true])
    await mcp.fails('already_exists', 'create_sandbox', { ...request, reuse: false })
    const other = await connect()
    await other.fails('already_exists', 'create_sandbox', request)
    await other.fails('sandbox_not_found', 'delete_sandbox', { sandbox_id: 'notes' })

    const file = { sandbox_id: 'notes', path: '/named/a' }
    await mcp.ok('write_file', { ...file, content: 'kept' })
    assert.equal((await mcp.ok('read_file', file)).content, 'kept')
    assert.deepEqual((await mcp.ok('list_files', { ...file, path: '/named' })).entries, [{ name: 'a', type: 'file' }])
    assert.equal((await mcp.ok('run_command', { sandbox_id: 'notes', command: 'cat /named/a', timeout_seconds: 150 })).stdout.text, 'kept')
    assert.ok((await mcp.ok('get_port_url', { sandbox_id: 'notes', port: 80 })).url.includes(named.sandbox_id))
    const fork = await mcp.ok('fork_sandbox', { sandbox_id: 'notes' })
    assert.equal(fork.name, undefined)
    await mcp.ok('delete_sandbox', { sandbox_id: fork.sandbox_id })
    assert.deepEqual(await mcp.ok('delete_sandbox', { sandbox_id: 'notes' }), { sandbox_id: named.sandbox_id })
  })

  await t.test('an idle sandbox is paused for a week, and wakes with its files', async () => {
    const brief = await mcp.ok('create_sandbox', { template: 'base', idle_timeout_seconds: 1 })
    const { sandbox_id } = brief
    await mcp.ok('write_file', { sandbox_id, path: 'note', content: 'kept' })
    const info = () => JSON.parse(execFileSync(process.env.MCP_PADDOCK, ['sandbox', 'info', sandbox_id, '-o', 'json']))
    await eventually(() => info().status === 'PAUSED')
    assert.equal(Math.round((Date.parse(info().end_at) - Date.now()) / 86_400_000), 7)
    assert.equal((await mcp.ok('run_command', { sandbox_id, command: 'cat note', timeout_seconds: 150 })).stdout.text, 'kept')
    await mcp.ok('delete_sandbox', { sandbox_id })
  })

  // The Go SDK answers a canceled call, which this client has already forgotten.
  assert.deepEqual(protocolErrors.filter((e) => !e.includes('unknown message ID')), [])
})
