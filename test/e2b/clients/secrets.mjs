// Secrets and network.rules. The Go test's server responds with the header X-Key in upper case.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { create, e2b, patient, run, unique } from './support.mjs'

const { Secret } = e2b
const host = 'api.example.test'
const network = (value) => ({ allowOut: [host], denyOut: ['0.0.0.0/0'], rules: { [host]: [{ transform: { headers: { 'X-Key': value } } }] } })
const request = (sbx) => run(sbx, `printf 'GET / HTTP/1.1\\r\\nHost: ${host}\\r\\nConnection: close\\r\\n\\r\\n' |
  openssl s_client -quiet -verify_return_error -connect ${host}:443 2>&1 || true`)

test('a secret is injected, rotated and deleted', async (t) => {
  const name = unique()
  await assert.rejects(create(t, { network: network(Secret.fill(name)) }), /does not exist/)
  await assert.rejects(Secret.create(name, 'a\nb', patient), /line breaks/)
  const made = await Secret.create(name.toUpperCase(), 'first', { ...patient, metadata: { a: 'b' } })
  assert.deepEqual([made.name, made.version], [name, 1])
  await assert.rejects(Secret.create(name, 'again', patient), /409/)
  await assert.rejects(Secret.update(`${name}-2`, 'v', patient), e2b.SecretNotFoundError)
  await Secret.create(`${name}-2`, 'v', patient)
  const listed = []
  for (const pages = Secret.list({ ...patient, limit: 1 }); pages.hasNext;) listed.push(...(await pages.nextItems()).map((s) => s.name))
  assert.deepEqual(listed.filter((n) => n.startsWith(name)), [name, `${name}-2`])

  const policy = network(`Bearer ${Secret.fill(name)}`)
  const sbx = await create(t, { network: policy })
  assert.deepEqual((await sbx.getInfo(patient)).network.rules, policy.rules)
  assert.match(await request(sbx), /<BEARER FIRST>/)
  const rotated = await Secret.update(made.secretId, 'second', patient)
  assert.deepEqual([rotated.version, rotated.metadata], [2, { a: 'b' }])
  assert.match(await request(sbx), /<BEARER SECOND>/)
  assert.deepEqual([await Secret.destroy(name, patient), await Secret.destroy(name, patient)], [true, false])
  assert.match(await request(sbx), /HTTP\/1.1 403/)

  await sbx.updateNetwork(network('a literal'), patient)
  const { rules } = (await sbx.getInfo(patient)).network
  assert.doesNotMatch(JSON.stringify(rules), /a literal/)
  await sbx.updateNetwork({ ...policy, rules }, patient)
  assert.match(await request(sbx), /<A LITERAL>/)
  await sbx.updateNetwork({}, patient)
  assert.equal((await sbx.getInfo(patient)).network.rules, undefined)
})
