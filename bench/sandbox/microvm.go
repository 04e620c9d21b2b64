package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

const microVM = "microvm"

// label returns what the note of a driver's figure must begin with.
func (o options) label(driver string) string {
	switch {
	case driver != microVM:
		return ""
	case o.accel == "kvm":
		return "microvm with KVM: "
	}
	return "microvm under emulation (tcg): "
}

// bound returns the target of a figure for the driver.
func (o options) bound(runsc, vm float64) float64 {
	if o.driver == microVM {
		return vm
	}
	return runsc
}

// measureBoot takes turns between a host that keeps booted templates, and one that boots each sandbox.
func measureBoot(ctx context.Context, o options) {
	withRig(ctx, o, []string{"up"}, []string{"PADDOCK_SANDBOX_SUBNET=10.236.0.0/22", "PADDOCK_MICROVM_BOOTED_TEMPLATES=0"}, func(booting *rig) {
		withRig(ctx, o, []string{"up"}, []string{"PADDOCK_SANDBOX_SUBNET=10.236.4.0/22"}, func(restoring *rig) {
			cycle := func(r *rig, into *samples, parts steps) {
				box := r.create(ctx, plain, into)
				checkStart(box, false)
				parts.add(box)
				bench.Check(r.answers(ctx, box.SandboxID))
				bench.Check(r.Master.DeleteSandbox(ctx, box.SandboxID))
			}
			var first, restores, boots samples
			parts := steps{}
			cycle(restoring, &first, steps{})
			cycle(booting, new(samples), steps{}) // fills the caches
			for range o.fewRounds() {
				cycle(restoring, &restores, parts)
				cycle(booting, &boots, steps{})
			}
			o.ratio("sandbox.create_vs_boot", restores, boots, "API call to usable for a create that restores a booted template, over one that boots; no warm pool; bound 0.15")
			o.median("sandbox.create_restored_ms", restores, parts.String())
			o.median("sandbox.create_first_ms", first, "the host's first create, which boots the template and saves it")
		})
	})
}

// measureDrivers runs every job in turn in a chroot, and in a sandbox of each driver with the default limits.
func measureDrivers(ctx context.Context, o options) {
	drivers, chosen := strings.Split(o.drivers, ","), o.chosenJobs(jobs)
	o.driver = "" // each figure gets the label of its own driver
	withRig(ctx, o, []string{"up"}, []string{"PADDOCK_DRIVERS=" + o.drivers, "PADDOCK_DEFAULT_DRIVER=" + drivers[0]}, func(r *rig) {
		root := filepath.Join(r.Dir, "root")
		unpack(ctx, r.makeWorkTemplate(ctx), root)
		places := []place{onHost("chroot", "chroot", root)}
		for _, driver := range drivers {
			p := r.inSandbox(r.add(ctx, client.SandboxCreateRequest{TemplateID: "work", Driver: driver}))
			p.name = driver
			places = append(places, p)
		}
		means := r.timeJobs(ctx, chosen, places, func(j job, took []samples) {
			for i, driver := range drivers {
				r.ratio(fmt.Sprintf("sandbox.driver_vs_native.%s.%s", driver, j.name), took[i+1], took[0], r.label(driver)+"over a chroot")
			}
		})
		if r.work != "" {
			return
		}
		for i, driver := range drivers {
			r.report("sandbox.driver_vs_native."+driver, means[i+1], "x", r.fewRounds(), r.label(driver)+everydayNote)
		}
	})
}
