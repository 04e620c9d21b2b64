// Template builds. E2B_TEST_IMAGE has bash, sudo and BusyBox, but not the user `user`.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { Sandbox, create, e2b, run, unique } from './support.mjs'

const { Template } = e2b
const small = { memoryMB: 128, requestTimeoutMs: 300_000 }

function context(files) {
  const dir = mkdtempSync(join(process.env.HOME, 'context'))
  mkdirSync(join(dir, 'www'))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text)
  return dir
}

test('a build with files, a start command and tags', async (t) => {
  const name = `${unique()}_app`
  const template = Template({ fileContextPath: context({ 'www/index.html': name, 'www/skipped.txt': '' }) })
    .fromImage(process.env.E2B_TEST_IMAGE)
    .setEnvs({ SITE: 'site' })
    .copy('www/*.html', '$SITE')
    .runCmd('echo "built by $(whoami) in $PWD" | tee site/by')
    .setStartCmd('sleep 1; exec busybox httpd -f -p 8000 -h site', 'busybox wget -qO- 127.0.0.1:8000')
  const log = []
  const built = await Template.build(template, `${name}:v1`, { ...small, onBuildLogs: (entry) => log.push(entry.message) })
  assert.equal(log.filter((line) => line.includes('built by user in /home/user')).length, 1, log.join('\n'))

  const sbx = await create(t, {}, `${name}:v1`)
  assert.equal(await run(sbx, 'busybox wget -qO- 127.0.0.1:8000'), name)
  assert.equal(await run(sbx, 'echo $(whoami) $(sudo whoami) $PWD $(ls site) $(stat -c %U site/index.html)'), 'user root /home/user by index.html user')
  assert.equal((await sbx.getInfo()).memoryMB, 128)
  await sbx.kill()

  assert.equal(await Template.exists(name), true)
  await assert.rejects(Sandbox.create(name), /not found/)
  const assigned = await Template.assignTags(`${name}:v1`, ['default', 'stable'])
  assert.ok(built.buildId.startsWith(assigned.buildId))
  await Template.removeTags(name, 'v1')
  const tags = async () => (await Template.getTags(built.templateId)).map((tag) => `${tag.tag} ${tag.buildId}`)
  const want = [`default ${assigned.buildId}`, `stable ${assigned.buildId}`]
  assert.deepEqual(await tags(), want)

  const broken = Template().fromTemplate(name).runCmd('echo "the $((6 * 7))nd reason"; exit 3')
  await assert.rejects(Template.build(broken, `${name}:stable`, small), (e) => e instanceof e2b.BuildError && /^step 1: .*42nd reason/s.test(e.message))
  assert.deepEqual(await tags(), want)
})

test('e2b template create', { skip: process.env.E2B_SDK !== 'e2b' && 'the CLI bundles its own SDK' }, async (t) => {
  const name = unique()
  const cwd = context({ note: 'copied', Dockerfile: `FROM ${process.env.E2B_TEST_IMAGE}\nCOPY note /opt/note\nRUN whoami >/opt/by\nCMD sleep 86400\n` })
  await promisify(execFile)(process.execPath, [`${process.env.E2B_MODULES}/@e2b/cli/dist/index.js`, 'template', 'create', name, '--cpu-count', '1', '--memory-mb', '128'], { cwd })
  const sbx = await create(t, {}, name)
  assert.equal(await run(sbx, 'echo $(cat /opt/by /opt/note) $(whoami) $(busybox pidof sleep | wc -w)'), 'root copied user 1')
})
