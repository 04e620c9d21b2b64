// Hosts that only register and send heartbeats. They give the scheduler a fleet to explain, and run nothing.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { api, env } from '../harness.js';

const gib = 2 ** 30;

async function asHost(path, body) {
  const token = readFileSync(join(env.dataDir, 'secrets/host-token'), 'utf8').trim();
  const headers = { 'X-Paddock-Host-Token': token, 'Content-Type': 'application/json', Connection: 'close' };
  const response = await fetch(`${env.url}/internal/meta/nodes/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
}

/** Adds hosts with 16 vCPU and 64 GiB until the test ends. Each is { id, cpu, memory } in use, and may have `empty` (no artifacts) or a `fault`. */
export async function addHosts(t, hosts) {
  const real = (await api('GET', '/internal/meta/nodes/host-1')).data;
  const size = { milli_cpu: 16_000, mem_bytes: 64 * gib, disk_bytes: 500 * gib, slots: 100 };
  const report = ({ id, cpu = 0, memory = 0, empty, fault }) =>
    asHost(`${id}/status`, {
      ready: !fault,
      reason: fault,
      allocated: { milli_cpu: cpu * 1000, mem_bytes: memory * gib },
      local_templates: empty ? [] : real.local_templates,
      cpu_util: cpu * 3,
    });
  for (const { id } of hosts) {
    await asHost('register', {
      node_id: id,
      host_ip: '127.0.0.1',
      grpc_port: 9,
      instance_type: real.instance_type,
      drivers: real.drivers,
      default_driver: real.default_driver,
      capacity: size,
      allocatable: size,
    });
  }
  const reportAll = () => Promise.all(hosts.map(report));
  // A failed heartbeat fails this test, but only after the hosts are removed, so that later tests do not meet them.
  let failure;
  let beat = Promise.resolve();
  const timer = setInterval(() => (beat = beat.then(reportAll).catch((error) => (failure ??= error))), 1000);
  t.after(async () => {
    clearInterval(timer);
    await beat;
    for (const { id } of hosts) {
      await api('PUT', `/internal/meta/nodes/${id}/isolation`);
      await api('DELETE', `/internal/meta/nodes/${id}`);
    }
    if (failure) throw failure;
  });
  await reportAll();
}
