import type { Master } from '../../api';
import { formatBytes, formatCpu, formatNumber } from '../../lib/format';

/** The quotas that limit what a tenant holds. `unit` is what 1 means in the form. */
export const holdings = [
  { name: 'sandboxes', label: 'Sandboxes', field: 'Sandboxes', unit: 1, format: formatNumber },
  { name: 'cpu_millis', label: 'CPU', field: 'vCPU', unit: 1000, format: formatCpu },
  { name: 'memory_bytes', label: 'Memory', field: 'Memory (GiB)', unit: 2 ** 30, format: formatBytes },
  { name: 'disk_bytes', label: 'Disk', field: 'Disk (GiB)', unit: 2 ** 30, format: formatBytes },
  { name: 'storage_bytes', label: 'Storage', field: 'Storage (GiB)', unit: 2 ** 30, format: formatBytes },
  { name: 'gpus', label: 'GPUs', field: 'GPUs', unit: 1, format: formatNumber },
] as const;

export const limits = [...holdings, { name: 'creates_per_second', field: 'Creates per second', unit: 1 }] as const;

export const grants: [name: keyof Master['TenantGrants'], allows: string][] = [
  ['sandboxes', 'Use sandboxes, templates, snapshots and volumes'],
  ['hosts', 'Choose hosts by name or label'],
  ['drivers', 'Choose a driver other than the default'],
  ['host_mounts', 'Mount host directories'],
  ['capabilities', 'Add Linux capabilities'],
  ['private_networks', 'Reach private addresses'],
  ['gpus', 'Use GPUs, whose calls reach the host’s driver'],
  ['run_templates', 'Start runs in any of the operator’s templates'],
];
