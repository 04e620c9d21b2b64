// What the client tests share. The Go test names the SDK and the server in the environment.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { setTimeout } from 'node:timers/promises'

export const load = createRequire(`${process.env.E2B_MODULES}/`)
export const e2b = load(process.env.E2B_SDK)
export const { Sandbox } = e2b

// Limits that a slow machine does not reach.
export const patient = { timeoutMs: 1_200_000, requestTimeoutMs: 300_000 }

export const unique = () => `t${randomUUID().slice(0, 8)}`

// create makes a sandbox that is killed when the test ends.
export async function create(t, options = {}, template = 'base') {
  const sbx = await Sandbox.create(template, { ...patient, ...options })
  t.after(() => sbx.kill())
  return sbx
}

export const run = async (sbx, command) => (await sbx.commands.run(command, patient)).stdout.trim()

export async function until(what, holds) {
  const deadline = Date.now() + 300_000
  while (!(await holds())) {
    assert.ok(Date.now() < deadline, `timed out waiting until ${what}`)
    await setTimeout(50)
  }
}

export async function status(url, options) {
  const response = await fetch(url, options)
  await response.arrayBuffer()
  return response.status
}

// serve starts a web server on the sandbox's loopback interface, and returns its public URL.
export async function serve(sbx) {
  await run(sbx, `mkdir -p www/cgi-bin && echo hello >www/index.html &&
    printf '#!/bin/sh\\necho; echo $HTTP_HOST' >www/cgi-bin/host && chmod +x www/cgi-bin/host &&
    busybox httpd -p 127.0.0.1:8000 -h www`)
  return `https://${sbx.getHost(8000)}/`
}
