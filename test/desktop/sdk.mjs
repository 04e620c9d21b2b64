// The desktop starter through @e2b/desktop, and its stream and the console's screen in a browser.
// The tests share one sandbox, and each continues where the last one stopped.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isolatedBrowser } from '../../web/test/support/browser.js'
import { inspect, screenshot, watch, wide } from '../../web/test/support/inspect.js'
import { scratch, until } from '../../web/test/support/paddock.js'

const require = createRequire(`${process.env.E2B_MODULES}/`)
const { Sandbox } = require('@e2b/desktop')
const { chromium } = require('playwright-core')
const { E2B_API_KEY, MASTER_URL, TLS_PROXY } = process.env
const patience = 600_000
const patient = { timeoutMs: 3_600_000, requestTimeoutMs: patience }

const desktop = await Sandbox.create({ ...patient, allowInternetAccess: false })
after(() => desktop.kill())

// The SDK gives each of its commands a minute, which an overloaded machine can exceed.
const commands = Object.getPrototypeOf(desktop.commands)
const runCommand = commands.run
commands.run = function (command, options) {
  return runCommand.call(this, command, { timeoutMs: patience, ...options })
}

const run = async (command, sandbox = desktop) => (await sandbox.commands.run(command)).stdout
const becomes = (probe, want) => until(want, async () => (await sleep(1500), assert.equal(await probe(), want), true), patience)
const titled = (title) => becomes(async () => desktop.getWindowTitle(await desktop.getCurrentWindowId()), `${title} - Chromium`)
const viewers = (sandbox) => run('pgrep -fc -- "[-]inetd" || true', sandbox)

/** Waits until noVNC has drawn the form's yellow button. */
const showsForm = (page) =>
  becomes(() => page.locator('canvas').first().evaluate((canvas) => {
    const [red, green, blue] = canvas.getContext('2d').getImageData(950, 600, 1, 1).data
    return red > 240 && green > 190 && blue < 20
  }), true)

async function newPage(t, url, ...args) {
  const browser = await chromium.launch({ ...(await isolatedBrowser(url)), args: ['--disable-gpu', ...args], timeout: patience })
  t.after(() => browser.close())
  const context = await browser.newContext({ viewport: wide, ignoreHTTPSErrors: true, reducedMotion: 'reduce' })
  context.setDefaultTimeout(patience)
  return context.newPage()
}

async function openForm() {
  await run('python3 form.py &>/dev/null')
  await desktop.open('http://127.0.0.1:8000/')
  await titled('form')
}

test('a form is filled in', async () => {
  assert.deepEqual(await desktop.getScreenSize(), { width: 1024, height: 768 })
  await desktop.files.write('form.py', readFileSync('form.py', 'utf8'))
  await openForm()
  assert.ok((await desktop.getApplicationWindows('chromium')).includes(await desktop.getCurrentWindowId()))
  await desktop.leftClick(200, 450)
  await titled('name 0')
  await desktop.write("Ñu's 猫")
  await titled('name 6')
  const png = Buffer.from(await desktop.screenshot())
  writeFileSync(`${scratch}/screenshots/desktop-javascript.png`, png)
  assert.deepEqual([png.readUInt32BE(16), png.readUInt32BE(20)], [1024, 768])
})

test('the stream needs its password, and says when it is closed', async (t) => {
  const page = await newPage(t, `http://${TLS_PROXY}`, `--host-resolver-rules=MAP * ${TLS_PROXY}`)
  await desktop.stream.start({ requireAuth: true })
  await page.goto(desktop.stream.getUrl())
  await page.locator('#noVNC_password_input').waitFor()
  await page.goto(desktop.stream.getUrl({ authKey: desktop.stream.getAuthKey() }))
  await showsForm(page)
  await screenshot(page, 'desktop-stream')

  // With the X server stopped, the signal reaches x11vnc while it waits for a reply.
  await run('pkill -STOP Xvfb; sleep 1; { sleep 2; pkill -CONT Xvfb; } &>/dev/null &')
  await desktop.stream.stop()
  assert.equal(await run('pgrep -l x11vnc || true'), '')
  await becomes(async () => (await page.reload()).headers()['x-paddock-code'], 'port_not_open')
  await page.getByText('stream.start()').waitFor()
})

test('the console watches and controls the screen', async (t) => {
  const page = await newPage(t, MASTER_URL)
  const problems = await watch(page.context(), MASTER_URL)
  const session = await page.request.post(`${MASTER_URL}/ui/api/session`, { data: { key: E2B_API_KEY }, headers: { Origin: MASTER_URL } })
  await page.addInitScript((proof) => localStorage.setItem('paddock.proof', proof), (await session.json()).proof)
  const listeners = () => run('netstat -tln | sort')
  const before = await listeners()
  await page.goto(`${MASTER_URL}/ui/sandboxes/${desktop.sandboxId}/screen`)
  await showsForm(page)
  assert.equal(await listeners(), before)
  await inspect(page, 'sandbox-screen')
  await desktop.stream.start()
  await desktop.stream.stop()

  const canvas = page.locator('canvas').first()
  await canvas.click()
  await page.keyboard.type('ignored')
  await page.getByLabel('Control the mouse').check()
  await page.locator('canvas:focus').waitFor()
  await showsForm(page)
  await canvas.click()
  await titled('city 0')
  await page.keyboard.type('Oslo <1>')
  await titled('city 8')
  await page.keyboard.press('Control+.')
  await page.locator('input[type=checkbox]:focus:not(:checked)').waitFor()
  await showsForm(page)

  await becomes(viewers, '3\n') // only the shell, socat and x11vnc of the last viewer
  const [clone] = await desktop.fork(patient)
  t.after(() => clone.kill())
  await becomes(() => viewers(clone), '0\n')
  await clone.write('!')
  await clone.leftClick(950, 600)
  await becomes(async () => Object.values(JSON.parse(await clone.files.read('/tmp/submitted'))).join(), "Ñu's 猫,Oslo <1>!")
  await clone.kill()

  // This leaves the locks of the display and the browser behind.
  await showsForm(page)
  await run('pkill -KILL "chromium|python3|Xvfb"; ln -sf another-host-1 ~/.config/chromium/SingletonLock; printf "%10d\\n" 1 | sudo dd of=/tmp/.X0-lock conv=nocreat')
  await page.getByText('stream_closed', { exact: true }).waitFor()
  await page.getByRole('button', { name: 'Try again' }).click()
  await page.getByText('display_not_found', { exact: true }).waitFor()
  await screenshot(page, 'sandbox-screen-missing')
  await run('sudo start-desktop && start-desktop 1024x768')
  await assert.rejects(run('start-desktop 800x600'), ({ stderr }) => stderr.includes('already runs at 1024x768'))
  writeFileSync(`${scratch}/screenshots/desktop-empty.png`, await desktop.screenshot())
  await openForm()
  await page.getByRole('button', { name: 'Try again' }).click()
  await showsForm(page)

  await page.getByRole('link', { name: 'Logs' }).click()
  await becomes(viewers, '0\n')
  assert.deepEqual(problems, [])
})
