#!/usr/bin/env bash
# Builds the pinned gVisor, with the files of tools/runsc added, into the absolute path $1.
# No change may alter a struct that is saved in a checkpoint.
. "$(dirname "$0")/lib.sh"
module=gvisor.dev/gvisor
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit
cp "$ROOT"/tools/runsc/go.{mod,sum} .
export CGO_ENABLED=0 GOFLAGS=-mod=readonly
go mod download $module # verified against go.sum
pin=$(go list -m -f '{{.Version}}' $module)
cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' $module)" gvisor

# add DIR NAME...: copies tools/runsc/_NAME.go into a package, which later edits refer to.
add() {
	package=gvisor/$1
	for name in "${@:2}"; do cp "$ROOT/tools/runsc/_$name.go" "$package/paddock_$name.go"; done
}

# edit FILE SCRIPT...: applies sed scripts, each of which must change the file.
edit() {
	local file=$package/$1 before
	for script in "${@:2}"; do
		before=$(cksum <"$file")
		sed -i -E "$script" "$file"
		[ "$(cksum <"$file")" != "$before" ] || die "$file has changed, and '$script' does not apply: adapt scripts/runsc.sh"
	done
}

add pkg/sentry/fsimpl/tmpfs chunked tmpfs_limits
edit tar.go '/tarWrite\(/s/tarDefaultWriterCallbacks/chunkedSaver/'
edit tmpfs.go '/tarRead\(/s/([[:alnum:].]+), (\w+)\)/\1, chunked(\1, \2))/'
edit filesystem.go \
	'/CompareAndSwap\(pagesUsed, pagesUsed\+pagesInc\)/i if !fs.admitsPages(pagesInc) { return false }' \
	'/CompareAndSwap\(pagesUsed, pagesUsed\+toInc\)/i if !fs.admitsPages(toInc) { return 0 }' \
	'/CompareAndSwap\(inodesUsed, inodesUsed\+1\)/i if !Admit(0) { return false }'
edit regular_file.go '/^func \(fd \*regularFileFD\) Allocate\(/a defer fd.inode().fs.lockFallocate()()'

add pkg/sentry/kernel kernel_limits kernel_oom kernel_init
edit task_signals.go '/Signal side effects apply even if/i if t.initDiscards(info) { return nil }'
edit task_run.go \
	'/^\tif t.taskWorkCount.Load\(\) > 0/i if t.stalled() { return (*runApp)(nil) }' \
	'/faultCounter.Increment\(\)/a if t.k.checkMemory(); t.stalled() { return (*runApp)(nil) }'
edit task_sched.go \
	'/k.cpuClock.Add\(linux.ClockTick/a k.tickMemory()' \
	's/mask.ClearAbove\(t.k.applicationCores\)/mask.ClearAbove(t.k.OnlineCPUs())/' \
	's/return t.cpu.Load\(\)/& % int32(t.k.OnlineCPUs())/'
edit task_clone.go '/^func \(t \*Task\) Clone\(/a if args.Flags&linux.CLONE_THREAD == 0 { defer endFork(); if !t.beginFork() { return 0, nil, linuxerr.EAGAIN } }'

package=gvisor/pkg/sentry
edit state/state.go '/^\t\tk.Unpause\(\)/i kernel.DropGarbage()'
edit control/fs.go '/ts.TarUpperLayer\(/i defer kernel.DropGarbage()'

add pkg/sentry/pgalloc pgalloc_limits pgalloc_prefetch
edit save_restore.go \
	'/^\t\t\t\tapfl.priority.PushBack\(aplFileRange/a wakeLoader()' \
	'/^\t\t\/\/ Prioritize reading pages with waiters/i delayed := prefetchDelayed.Load()' \
	's/^\t\tif apfl.canEnqueue\(\) /&\&\& !delayed /' \
	'/^\t\tif apfl.qavail == maxParallel /a if delayed { <-loaderWake; continue }'

add pkg/sentry/time time_calibration
edit sampler.go '/^\t\toverhead: defaultOverheadCycles,/a samples: earlySamples(c),'

add pkg/sentry/mm mm_limits
edit address_space.go '/PlatformEffectCommit &&/s/\(1<<30\)/maxPrecommit/'

add pkg/sentry/vfs vfs_limits
edit file_description.go 's/:= fd.impl.(P?(Read|Write))\(/:= fd.parted\1(/'

add pkg/sentry/syscalls/linux linux_limits
edit sys_random.go 's/t.MemoryManager\(\).CopyOutFrom\(t, hostarch.AddrRangeSeqOf\(ar\), (.*), usermem.IOOpts\{\}\)/randomInParts(t, ar, \1)/' '/pkg\/(hostarch|usermem)"/d'
edit sys_process_vm.go 's/processVMCopyIovecs\(t, /&remoteTask, /' 's/^func processVMCopyIovecs\(t/&, remote/' \
	'/^\tfor len\(readOps.iovecs\) != 0/a if n > 0 && !t.AwaitMemoryWith(remote) { break }'
edit sys_mmap.go '/resident := bytes.Repeat/d' 's/t.CopyOutBytes\(vec, resident\)/onesInParts(t, vec, mapped\/hostarch.PageSize)/' '/^\t"bytes"/d'
edit sys_time.go '/^func Nanosleep\(/,/^}/s/Add\(dur\)/Add(t.WithSlack(dur))/'
edit sys_thread.go 's/task.CPUMask\(\)/task.OnlineCPUMask()/'
edit sys_sysinfo.go 's/totalUsage := mfUsage .*/totalUsage := mfUsage + t.Kernel().OwnMemory()/' '/memStats, _ :=/d'

add pkg/sentry/fsimpl/proc proc_limits
edit tasks.go 's/k.ApplicationCores\(\)/k.OnlineCPUs()/'
edit tasks_files.go 's/k.ApplicationCores\(\)/k.OnlineCPUs()/' \
	'/snapshot, totalUsage := /a totalUsage += kernel.KernelFromContext(ctx).OwnMemory() - snapshot.Mapped'

add pkg/sentry/fsimpl/kernfs kernfs_limits

add pkg/sentry/fsimpl/sys sys_limits
edit sys.go 's/k.ApplicationCores\(\)/k.PresentCPUs()/' 's/fmt.Fprintf\(buf, "0-%d\\n", c.maxCores-1\)/buf.WriteString(cpuList(c.maxCores))/'

add pkg/sentry/platform/systrap systrap_limits systrap_patching systrap_onecore
edit metrics.go 's/return s.sentryFastPathEnabled.Load\(\)/& \&\& !oneCore.Load()/' 's/return s.stubFastPathEnabled.Load\(\)/& \&\& !oneCore.Load()/' \
	'/^func \(s \*fastPathState\) recordActivity\(/a if oneCore.Load() { return }'
edit subprocess.go '/^\trequests := make\(chan any\)/a stubCount.Add(1)' \
	'/^\tusertrap \*usertrap.State/a patchable atomic.Int64' \
	'/^\t\tsp.usertrap = usertrap.New\(\)/a sp.patchable.Store(0)'
edit systrap.go 's/^\tif needPatch \{/if needPatch \&\& s.worthPatching() {/' '/^\tmbCh := hostmm.Probe\(/i trapCPUID()'

# Trace points are described when a trace session first needs one, not at every start.
package=gvisor/pkg/sentry/seccheck
edit config.go '/^func findPointDesc\(/a Initialize()'

mkdir gvisor/aumount
add aumount umount
package=gvisor/runsc
edit main.go '/^import \(/a _ "gvisor.dev/gvisor/aumount"'

add runsc/boot boot_limits
edit loader.go '/^\tep.tg = l.k.GlobalInit\(\)/a if err := l.applyLimits(); err != nil { return err }' \
	'/seccheck.Initialize\(\)/d'
edit controller.go 's/checkpointVersion != currentVersion/!canRestore(checkpointVersion, currentVersion)/'
edit controller.go '/^\tcm.restorer = &restorer\{/i o.delayPrefetch()'
# With the default of 128 reads at once, the loading of memory starves the programs that run meanwhile.
edit controller.go 's/NewPagesFileFDReaderDefault\((.*)\),$/NewPagesFileFDReader(\1, 256<<10, 4),/'

# A package's version is a further line of --version, so that checkpoints do not depend on it.
if [ -n "${PACKAGE_VERSION:-}" ]; then
	package=gvisor/runsc/cli
	edit cli.go '/"spec: %s/a fmt.Println("paddock: '"$PACKAGE_VERSION"'")'
fi

go mod edit -replace $module=./gvisor

# Only a program of the target's architecture can compile its filters. Without them, runsc compiles
# its filters at each start, as it does for options that are left out here.
if [ "$(go env GOARCH)" = "$(go env GOHOSTARCH)" ]; then
	package=gvisor/runsc/boot/filter/config
	edit config_precompiled.go 's/\{netstack, hostNet, hostNetRaw\}/{netstack}/' 's/range nvconf.PopularCapabilitySets\(\)/&[:0]/' 's/\{\w+ProxyYes, /{/'
	# Two platforms' rules name the current process, which here would be the filter compiler. Systrap
	# gets the variable for runsc's process id instead, and ptrace is left out.
	edit config_precompiled.go '/range platform.List\(\)/a if platformName == "ptrace" { continue }'
	package=gvisor/pkg/sentry/platform/systrap
	edit filters.go 's/os.Getpid\(\)/vars.GetUint64("self_pid")/' '/^\t"os"$/d'
	mkdir gvisor/precompile
	add precompile precompile
	go build -trimpath -ldflags "-s -w" -o precompile $module/precompile
	for program in boot fsgofer; do
		./precompile $program >programs
		cmp -s programs <(./precompile $program) || die "the $program filters depend on the process that compiles them: adapt scripts/runsc.sh"
		package=gvisor/runsc/$program/filter
		edit filter_precompiled.go '/programs := make\(/r programs' '/^const PrecompilationDisabledAtBuildTime/s/true/false/'
	done
fi

# The version goes into every checkpoint, and tells the cubelet that this build enforces limits.
go build -trimpath -ldflags "-s -w -X $module/runsc/version.version=paddock-$pin" -o "$1" $module/runsc
