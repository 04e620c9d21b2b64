package benchmarks_test

import "strings"

// run is one command of a benchmark.
type run struct {
	program string // a directory of bench/
	only    string // the value of -only, if any
	flags   string // that make the run small
	figures string // that it must print; it may print others too
}

func (r run) name() string {
	name := strings.TrimSuffix(r.program+"-"+r.only, "-")
	if strings.Contains(r.flags, "-driver microvm") {
		name += "-microvm"
	}
	return name
}

func (r run) arguments() []string {
	args := strings.Fields("-json " + r.flags)
	if r.only != "" {
		args = append(args, "-only", r.only)
	}
	return args
}

var runs = []run{
	{"sandbox", "cold", "-n 1", "sandbox.create_cold_vs_runtime sandbox.create_cold_vs_runtime_ready sandbox.exec_vs_runtime sandbox.delete_p50_ms"},
	{"sandbox", "warm", "-n 1 -concurrent 1,2 -warm-creates 2", "sandbox.create_warm_p50_ms sandbox.create_warm_p99_ms sandbox.create_warm_p50_ms.c2"},
	{"sandbox", "first", "-n 1", "sandbox.first_command_vs_exec"},
	{"sandbox", "containerd", "-n 1", "sandbox.first_command_vs_containerd.cold sandbox.first_command_vs_containerd.warm"},
	{"sandbox", "work", "-n 1 -work python", "sandbox.work_vs_native.python"},
	{"sandbox", "projects", "-n 1 -project python", "sandbox.project_vs_runc sandbox.project_peer_vs_runc sandbox.project_vs_stock"},
	{"sandbox", "crashes", "-n 1 -project node", "sandbox.lasting_vs_throwaway.node.install sandbox.fsync_vs_docker sandbox.recover_vs_cold"},
	{"sandbox", "drivers", "-n 1 -work python -drivers oci", "sandbox.driver_vs_native.oci.python"},
	{"sandbox", "fork", "-n 1 -fork-size 2", "sandbox.clone_vs_cold sandbox.clone_vs_cold_sustained"},
	{"sandbox", "share", "-n 1", "sandbox.clone_memory_share"},
	{"sandbox", "files", "-n 1 -files-mib 8", "sandbox.restore_files_vs_empty"},
	{"sandbox", "saves", "-n 1 -saves 2 -save-mib 8", `sandbox.later_snapshot_disk sandbox.later_snapshot_ms sandbox.later_snapshot_vs_stock
		sandbox.later_restore_vs_first sandbox.clone_memory_share_later sandbox.snapshot_cubelet_mb`},
	{"sandbox", "scattered", "-n 1 -saves 2 -save-mib 8", "sandbox.later_snapshot_disk.scattered sandbox.later_snapshot_vs_stock.scattered"},
	{"sandbox", "largesaves", "-n 1 -saves 1 -save-mib 1", "sandbox.later_snapshot_disk.large sandbox.later_snapshot_ms.large"},
	{"sandbox", "project", "-n 1", "sandbox.fork_project_vs_runtime"},
	{"sandbox", "clonework", "-n 1 -work python", "sandbox.clone_work_vs_cold.python"},
	{"sandbox", "interpreter", "-n 1 -unpacked", "sandbox.interpreter_vs_cold"},
	{"sandbox", "resume", "-n 1", "sandbox.resume_large_vs_small sandbox.pause_large_ms"},
	{"sandbox", "restore", "-n 1", "sandbox.restore_vs_cold sandbox.restore_vs_cold_slow sandbox.snapshot_ms sandbox.pause_ms sandbox.resume_ms"},
	{"sandbox", "idle", "-n 1", "sandbox.idle_overhead_mb sandbox.idle_runtime_mb"},
	{"sandbox", "wake", "-n 1 -steppers 4 -think 100ms", "sandbox.wake_vs_cold"},
	{"sandbox", "density", "-n 1 -density-mib 64 -time 10s", "sandbox.density"},
	{"sandbox", "proxy", "-n 1", "proxy.overhead_us proxy.throughput_vs_direct"},
	{"sandbox", "boot", "-driver microvm -n 1", "sandbox.create_vs_boot sandbox.create_first_ms"},
	{"sandbox", "share", "-driver microvm -n 1", "sandbox.clone_memory_share"},
	{"sandbox", "files", "-driver microvm -n 1 -files 100", "sandbox.restore_files_vs_empty sandbox.snapshot_files_ms"},

	{"e2b", "e2b", "-n 1 -burst 2 -stored 1000", "e2b.create_vs_native e2b.burst_failed e2b.list_growth"},
	{"e2b", "python", "-n 1", "python.first_command_vs_e2b"},
	{"e2b", "compose", "-n 1", "python.compose_warm_vs_cold python.compose_template_mb"},
	{"e2b", "desktop", "-desktops 1", "desktop.fork_vs_cold desktop.clone_memory_share"},
	{"e2b", "job", "-tasks 2", "evals.cold_job_vs_docker evals.job_vs_docker evals.oci_job_vs_docker"},

	{"availability", "deploy", "-smoke", "availability.deploy_failed availability.deploy_sdk_failed"},
	{"availability", "failover", "-smoke", "availability.failover_failed availability.failover_sdk_failed availability.failover_heartbeats availability.lost_writes"},
	{"availability", "streams", "-smoke", "availability.streams_master_mb availability.streams_proxy_mb availability.streams_cubelet_mb"},

	{"build", "", "-n 1 -context-mib 1", "build.vs_buildah build.cached_vs_cold build.peak_mb"},

	{"control", "", "-n 1 -span 100ms", `control.fenced_writes_vs_commits.mariadb control.fenced_writes_vs_commits.sqlite control.fence_vs_commits.mariadb
		control.parallel_speedup.mariadb control.projects_vs_siblings.mariadb control.handover_ms.released control.handover_ms.killed
		control.watch_latency_ms.one_process control.watch_latency_ms.two_by_redis control.watch_latency_ms.two_by_polling`},

	{"create", "mariadb", "-n 1 -hosts 2 -each 64", `create.control_plane_per_s.mariadb.1 create.control_plane_per_s.mariadb.64 create.p99_ms.mariadb.64
		create.delete_per_s.mariadb.64 create.plain_commit_per_s.mariadb.64`},
	{"create", "sqlite", "-n 1 -hosts 2 -each 64 -clients 16", "create.control_plane_per_s.sqlite.16 create.p99_ms.sqlite.16 create.plain_commit_per_s.sqlite.16"},
	{"create", "backlog", "-job-time 10ms", "create.backlog_vs_ideal create.backlog_vs_ideal.mixed"},
	{"create", "fleet", "-hosts 3 -job-time 10ms", "create.backlog_vs_ideal.fleet"},
	{"create", "growth", "-waiting 160", "create.waiting_growth create.waiting_peak_mb"},
	{"create", "events", "-n 1 -hosts 2 -each 64 -changes 100", "events.missed events.create_slowdown events.master_peak_mb"},
	{"create", "image", "-n 1", "create.image_vs_template"},

	{"docker", "", "-n 1 -execs 1 -instances 1 -containers 2", "docker.run_vs_engine docker.exec_vs_engine docker.harness_vs_engine docker.harness_oci_vs_engine docker.client_mb"},

	{"egress", "", "-n 1 -duration 200ms -open 2 -creates 1", `egress.passthrough_vs_direct egress.inject_vs_mitmproxy egress.memory egress.upstream_vs_direct
		egress.upstream_memory egress.create_without_rules egress.replay_vs_mirror egress.replay_mb egress.replay_trial_vs_live`},

	{"kube", "", "-n 100", "scheduler.vs_kube.300 scheduler.vs_kube.10000 scheduler.vs_kube_sampled.10000"},

	{"portable", "dir", "-n 1 -mib 64", `portable.durable_vs_copy portable.resume_vs_copy portable.local_pause portable.second_upload_share
		portable.second_pause_share portable.moved_snapshots_growth portable.master_memory portable.host_memory`},
	{"portable", "s3", "-mib 64 -uploads 1", `portable.master_bytes_share portable.requests_per_gib.pause portable.requests_per_gib.resume
		portable.requests_per_gib.late_resume portable.unchanged_pause_requests portable.later_pause_share portable.gc_growth`},

	{"rootfs", "minbase", "-n 1", "rootfs.vs_classic.minbase rootfs.vs_bound.minbase rootfs.peak_mb.minbase rootfs.size_overhead.minbase rootfs.reproducible"},

	{"runs", "direct,events", "-n 1", "runs.vs_direct runs.event_ms"},
	{"runs", "setup", "-setups 1", "runs.cached_setup_vs_cold runs.cached_start_vs_agent"},
	{"runs", "upload,publish", "-history 1 -publishes 1", "runs.second_upload_share runs.upload_client_mb runs.publish_vs_push runs.publish_cloud_mb"},

	{"scale", "mariadb", "-smoke", `scale.request_growth scale.idle_cpu_growth scale.recovery_growth scale.expired_early scale.master_peak_mb
		scale.database_mb`},
	{"scale", "sqlite", "-smoke", `scale.request_growth.sqlite scale.idle_cpu_growth.sqlite scale.recovery_growth.sqlite scale.expired_early.sqlite
		scale.master_peak_mb.sqlite`},
	{"scale", "deletes", "-smoke", "scale.deletes_vs_creates scale.prune_vs_writes scale.bytes_per_sandbox scale.bytes_per_wake"},

	{"scheduler", "", "-n 100", `scheduler.exact_per_s.300 scheduler.exact_per_s.50000 scheduler.p99_us.50000 scheduler.few_templates_per_s.50000
		scheduler.regret scheduler.stranded.highest scheduler.stranded_small.highest`},

	{"templates", "storage", "-n 1", "templates.stored_share build.identical_vs_cold"},
	{"templates", "catalog", "-n 1 -catalog 100", "templates.catalog_growth templates.catalog_cache_share templates.catalog_role_memory"},
	{"templates", "distribution", "-n 1 -distributed-mib 20", "templates.second_version_bytes templates.fanout_origin_bytes templates.distribute_vs_copy"},
	{"templates", "evaluation", "-tasks 2 -unshared 0", `templates.sibling_cpu_vs_first templates.host_disk_vs_unique templates.page_cache_vs_read
		templates.fetch_vs_link templates.sibling_start_vs_first templates.download_share templates.evaluation_role_memory`},
	{"templates", "large", "-large-mb 20", "templates.large_role_memory"},
}
