import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { create, e2b, patient, run, unique } from './support.mjs'

const { Volume } = e2b

test('a volume has content with and without a sandbox', async (t) => {
  const name = unique()
  const volume = await Volume.create(name, patient)
  await assert.rejects(Volume.create(name), /409/)
  assert.ok((await Volume.list()).some((v) => v.volumeId === volume.volumeId))
  assert.ok(!volume.token.includes(process.env.E2B_API_KEY))

  const bytes = new Uint8Array(randomBytes(200_000))
  const odd = "/dir/-a '$(b)'\n"
  const written = await volume.writeFile(odd, new Blob([bytes]), { ...patient, force: true, uid: 1000, mode: 0o640 })
  assert.deepEqual([written.path, written.type, written.size, written.uid, written.mode], [odd, 'file', bytes.length, 1000, 0o640])

  const sbx = await create(t, { volumeMounts: { '/data': volume } })
  assert.deepEqual((await sbx.getInfo()).volumeMounts, [{ name, path: '/data' }])
  await run(sbx, 'cp /data/dir/* /data/copy && ln -s /etc /data/out && touch /data/empty')
  assert.deepEqual(await volume.readFile('/copy', { format: 'bytes' }), bytes)
  assert.equal(await volume.readFile('/empty'), '')
  assert.equal((await volume.makeDir('/made', { mode: 0o700 })).mode, 0o700)
  assert.equal((await volume.updateMetadata('/made', { gid: 7 })).gid, 7)
  assert.deepEqual((await volume.list('/', { depth: 2 })).map((e) => [e.path, e.type, e.target]), [
    ['/copy', 'file', undefined], ['/dir', 'directory', undefined], [odd, 'file', undefined],
    ['/empty', 'file', undefined], ['/made', 'directory', undefined], ['/out', 'symlink', '/etc']])
  await assert.rejects(volume.readFile('/out/passwd'), /out of the volume/)
  await assert.rejects(volume.readFile('/../etc/passwd'), e2b.VolumePathNotFoundError)
  await assert.rejects(volume.readFile('/dir'), /not a regular file/)
  await assert.rejects(volume.makeDir('/made'), /already exists/)
  await assert.rejects(volume.writeFile('/no/parent', 'x'), e2b.VolumePathNotFoundError)
  await assert.rejects(volume.writeFile('/copy', 'x', { force: false }), /already exists/)
  await assert.rejects(volume.writeFile('/copy', new Blob([new Uint8Array(17 << 20)])))
  assert.equal((await volume.getInfo('/copy')).size, bytes.length)
  await volume.remove('/dir')
  assert.equal(await volume.exists(odd), false)
  await assert.rejects(Volume.destroy(volume.volumeId), /409/)
  await sbx.kill()

  const again = await Volume.connect(volume.volumeId)
  assert.deepEqual(await Promise.all([again.exists('/copy', patient), again.exists('/dir', patient)]), [true, false])
  assert.deepEqual([await Volume.destroy(volume.volumeId), await Volume.destroy(volume.volumeId)], [true, false])

  await Volume.create(name)
  await assert.rejects(volume.list('/'), e2b.AuthenticationError)
  await Volume.destroy(name)
})
