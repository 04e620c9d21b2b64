// The example of docs/guides/e2b.md: a template built from the starter `base`.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { test } from 'node:test'

const { Sandbox, Template, waitForPort } = createRequire(`${process.env.E2B_MODULES}/`)('e2b-next')
const patient = { timeoutMs: 1_200_000, requestTimeoutMs: 300_000 }

test('the start command is listening when the create returns', async (t) => {
  writeFileSync(`${process.env.HOME}/server.py`, 'import http.server as h\nh.HTTPServer(("", 8000), h.SimpleHTTPRequestHandler).serve_forever()\n')
  const template = Template({ fileContextPath: process.env.HOME }).fromTemplate('base').copy('server.py', '.').setStartCmd('python3 server.py', waitForPort(8000))
  await Template.build(template, 'app', { tags: ['default', 'v1'], requestTimeoutMs: patient.requestTimeoutMs })

  const sbx = await Sandbox.create('app:v1', patient)
  t.after(() => sbx.kill())
  const { stdout } = await sbx.commands.run('curl -fsS 127.0.0.1:8000/server.py | wc -l; ps -o user= -C python3; sudo whoami', patient)
  assert.equal(stdout, '2\nuser\nroot\n')
})

test('a build from a slim base gets the tools that its mirror has', async (t) => {
  const mirror = `echo 'deb [lang=none] http://203.0.113.2 trixie main' >/etc/apt/sources.list && rm /etc/apt/sources.list.d/*`
  const slim = Template().fromTemplate('base').runCmd(['dpkg --purge iproute2 git-lfs git jq', mirror], { user: 'root' })
  await Template.build(slim, 'slim', { requestTimeoutMs: patient.requestTimeoutMs })
  let log = ''
  await Template.build(Template().fromTemplate('slim'), 'full', { requestTimeoutMs: patient.requestTimeoutMs, onBuildLogs: ({ message }) => (log += message) })
  assert.match(log, /warning: could not install: socat/)

  const sbx = await Sandbox.create('full', patient)
  t.after(() => sbx.kill())
  const { stdout } = await sbx.commands.run('command -v ss git jq; dpkg --audit', patient)
  assert.equal(stdout, '/usr/bin/ss\n/usr/bin/git\n/usr/bin/jq\n')
})
