package main

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// changeSome is like changeFiles, with other files and quarters for each number.
const changeSome = `cd /data; n=%d; for f in $(ls | awk "NR %% 25 == $n %% 25"); do
	dd if=/dev/urandom of=$f bs=256k seek=$((n / 25 * 2 %% 4)) count=1 iflag=fullblock conv=notrunc 2>/dev/null
done`

func (r *rig) measureS3() []bench.Figure {
	ofRoles, other := r.startS3()
	r.open()
	return append(r.measureRequests(ofRoles), r.measureCollection(other))
}

func (r *rig) measureRequests(b *bucket) []bench.Figure {
	box := r.create(2*r.mib + 512)
	r.shell(box, fmt.Sprintf(holdMemory, r.mib/blockMiB))
	var host, want string
	var added []float64
	pause := func() float64 {
		var size float64
		want = r.shell(box, digest)
		requests := b.count(func() { host, size = r.pause(new(samples), client.PauseRequest{SandboxID: box, Durable: true}) })
		added = append(added, size)
		return requests
	}
	move := func() float64 {
		r.stop(host)
		defer r.start(host)
		return b.count(func() { r.resume(new(samples), box, want) })
	}
	first, moved := pause(), move()
	relayed, direct := float64(b.relayed.Load()), float64(b.direct.Load())
	unchanged := pause()
	for i := range r.uploads {
		r.resume(new(samples), box, want)
		r.shell(box, fmt.Sprintf(changeSome, i))
		pause()
	}
	late, later := move(), added[2:]
	perGiB := func(name string, requests float64, what string) bench.Figure {
		return bench.Figure{
			Name: "portable.requests_per_gib" + name, Value: requests / added[0] * (1 << 30), Unit: "requests", N: 1,
			Note: fmt.Sprintf("%.0f for %.0f MiB: %s", requests, added[0]/(1<<20), what),
		}
	}
	return []bench.Figure{
		perGiB("", max(first, moved), "the larger of the next two"),
		perGiB(".pause", first, "a first durable pause"),
		perGiB(".resume", moved, "a resume on another host"),
		perGiB(".late_resume", late, fmt.Sprintf("the same after %d uploads that each change 1%% of the files' data", r.uploads)),
		{
			Name: "portable.master_bytes_share", Value: relayed / (relayed + direct), Unit: "x", N: 1,
			Note: fmt.Sprintf("%.2f of %.0f MiB to and from the store, in the first pause and resume", relayed/(1<<20), (relayed+direct)/(1<<20)),
		},
		{Name: "portable.unchanged_pause_requests", Value: unchanged, Unit: "requests", N: 1, Note: "a durable pause just after the resume"},
		{
			Name: "portable.later_pause_share", Value: bench.Median(later) / added[0], Unit: "x", N: len(later),
			Note: fmt.Sprintf("stored bytes of those uploads over the first one's; at most %.3f", slices.Max(later)/added[0]),
		},
	}
}

// measureCollection calls the chunk store as a master does, which would wait for the copy's retention first.
func (r *rig) measureCollection(b *bucket) bench.Figure {
	const usual, size = 10, 1 << 20
	b.Prefix = "collection"
	store := chunks.New(bench.Must(blob.NewS3(b.S3, blob.Namespace{
		CheckKey: func(string) error { return nil }, Missing: func(key, _ string) error { return fault.New(fault.NotFound, "%s", key) }, Unavailable: fault.StoreUnavailable,
	})), chunks.Faults{Missing: fault.NotFound, Corrupt: fault.DurableCopyDamaged, Unavailable: fault.StoreUnavailable})
	keys, data := chunks.Keys{bench.Must(secrets.Derive("bench", "bench"))}, make([]byte, size)
	put := func(name, family string) {
		bench.Must(rand.Read(data))
		index := bench.Must(chunks.Index(nil).AppendData(r.ctx, bytes.NewReader(data), 0, size, sha256.Sum256))
		bench.Must(store.PutPacked(r.ctx, keys, chunks.Packed{Sealed: chunks.Sealed{Name: name, Index: index}, Family: family}, nil, chunks.Source{Fetch: func(position int) ([]byte, error) {
			offset, _ := index[:position].Size()
			return data[offset:][:index[position].Size], nil
		}}))
	}
	bench.Must(store.CollectSealed(r.ctx, false)) // the daily scan
	var costs []float64
	for n := 1; n <= 10*usual; n++ {
		name := fmt.Sprint("copy-", n)
		if put(name, name); n != usual && n != 10*usual {
			continue
		}
		put(name+"-next", name)
		costs = append(costs, b.count(func() {
			bench.Check(store.RemoveSealed(r.ctx, name, false))
			if bench.Must(store.CollectSealed(r.ctx, false)).Bytes < size {
				bench.Check(errors.New("the replaced copy was not collected"))
			}
		}))
	}
	return bench.Figure{
		Name: "portable.gc_growth", Value: costs[1] / costs[0], Unit: "x", N: 1,
		Note: fmt.Sprintf("%.0f over %.0f requests of the chunk store to delete and collect a replaced copy, among %d and %d", costs[1], costs[0], 10*usual, usual),
	}
}
