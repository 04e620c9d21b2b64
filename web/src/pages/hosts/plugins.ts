/** What a filter requires of a host, and what to do when it drops too many. */
const filters: Record<string, [requires: string, remedy: string]> = {
  excluded: ['Not tried before', 'An earlier attempt failed on these hosts. Its cause is shown with the next attempt.'],
  breaker: ['Responds to calls', 'Recent calls to these hosts failed. The master tries them again by itself.'],
  health: ['Healthy and not cordoned', 'Uncordon a host, or find out why it is not ready or sends no heartbeat.'],
  scope: ['In the requested scope', "Widen the request's scope. A sandbox with volumes can only run on their host."],
  instance_type: ['Serves the instance type', 'Request an instance type that a host serves.'],
  driver: ['Offers the driver', 'Request another driver, or enable this one on a host.'],
  affinity: ['Has the required labels', "Label a host, or loosen the request's affinity."],
  topology_spread: ['Keeps the spread even', 'Allow a larger skew, or add a host to another domain.'],
  scarce: ['Not reserved by a label', "Require the hosts' scarce label in the request's affinity."],
  mvm_limit: ['Below its sandbox limit', "Delete sandboxes, or raise the hosts' limit."],
  node_safety: ['Not overloaded', 'Wait for the load to drop, or free disk space.'],
  metric_stale: ['Has recent metrics', "Check the hosts' connection to the master."],
  local_metric_stale: ['Has recent metrics on the master', "Check the master's connection to its database."],
  metadata_stale: ['Has a recent registration', "Check the hosts' connection to the master."],
  template_locality: ['Has the template', 'Wait until the template has reached the hosts, or redo it.'],
  cpu: ['Has enough CPU', 'Request less CPU, wait for sandboxes to end, or add a host.'],
  mem: ['Has enough memory', 'Request less memory, wait for sandboxes to end, or add a host.'],
  disk: ['Has enough disk', 'Use a template with a smaller writable layer, or add a host.'],
  slots: ['Has a free slot', "Wait for sandboxes to end, or raise the hosts' quota."],
  gpu_host: ['Has the right GPUs', 'Accept another type, or add a host with such cards. Sandboxes without cards try other hosts first.'],
  gpus: ['Has enough free GPUs', 'Wait for sandboxes to end, let them take turns with an idle pause, or add a host.'],
  disk_usage: ['Disks are not full', 'Free disk space on the hosts.'],
  realtime_create_num: ['Not busy with creates', 'Try again in a moment.'],
};

const scores: Record<string, string> = {
  least_allocated: 'Most CPU and memory free',
  most_allocated: 'Least CPU and memory free',
  template_locality: 'Has the template',
  shared_image: 'Has part of the image',
  create_pressure: 'Few creates in progress',
  affinity_score: 'Has the preferred labels',
  topology_spread: 'In the least used domain',
  image_score: 'Has the image',
  binpack_score: 'Packs tightly',
  resource_fit_score: 'Leaves balanced resources',
  create_concurrency_score: 'Far from its create limit',
  template_local_pressure: 'Few creates of this template',
  real_time_weighted_average: 'Weighted load',
  multi_factor_weighted_average: 'Weighted reported load',
  external_http_score: 'External scorers',
};

export const filterTitle = (plugin: string) => filters[plugin]?.[0] ?? plugin;
export const filterRemedy = (plugin: string) => filters[plugin]?.[1];
export const scoreTitle = (plugin: string) => scores[plugin] ?? plugin;
