package chunks_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/service"
)

var packTests = map[string]func(*testing.T, packRig){
	"requests": requestsAreFew, "parts": partsShareWithTheirFamily, "erasure": sharedPacksAreTrimmed, "keys": keysRotate,
	"damage": damageIsNotReused, "lost-manifest": lostManifestIsCollected, "lost-refs": lostRefsFreeNothing, "concurrent": concurrentUse,
}

func TestPacks(t *testing.T) {
	for name, test := range packTests {
		t.Run(name, func(t *testing.T) { test(t, newPackRig(t)) })
	}
}

func TestPacksOnS3(t *testing.T) {
	c := service.S3(t)
	for name, test := range packTests {
		s3, err := blob.NewS3(config.S3{Endpoint: c.Endpoint, Bucket: c.Bucket, Prefix: name, AccessKey: config.Secret(c.AccessKey), SecretKey: config.Secret(c.SecretKey)}, blob.Namespace{
			Unavailable: faults.Unavailable, Missing: func(key, _ string) error { return fault.New(faults.Missing, "%s", key) },
			CheckKey: func(key string) error {
				if strings.Contains(key, "/") && !chunks.IsKey(key) && !chunks.IsPackKey(key) {
					return fault.InvalidInput
				}
				return nil
			},
		})
		check(t, err)
		t.Run(name, func(t *testing.T) { test(t, packsIn(t, s3)) })
	}
}

func requestsAreFew(t *testing.T, r packRig) {
	data, dice := span(0, 1500), rand.New(rand.NewPCG(1, 1)) // three packs
	if n := r.requests(func(r packRig) { r.put("a", data...) }); n != 3+6 {
		t.Errorf("a first write took %d requests", n)
	}
	for i := range 20 {
		dice.Shuffle(len(data), func(a, b int) { data[a], data[b] = data[b], data[a] })
		copy(data, span(2000+10*i, 2010+10*i))
		if added := r.put(fmt.Sprint("a", i), data...); added > len(data)/20 {
			t.Errorf("write %d added %d chunks", i, added)
		}
	}
	if n := r.requests(func(r packRig) { r.put("again", data...) }); n > 8 {
		t.Errorf("an unchanged write took %d requests", n)
	}
	if n := r.requests(func(r packRig) { r.expect("again", data...) }); n > 14 {
		t.Errorf("a read took %d requests", n)
	}
}

func partsShareWithTheirFamily(t *testing.T, r packRig) {
	volume := r
	volume.family = "volume"
	volume.put("v1", 3, 4, 5)
	whole, from := r.file("a", pieces(1, 3, 1, 3, 4, 5, 6))
	part, _ := volume.file("v2", pieces(3, 4, 5, 6))
	part.At = 3
	if added, err := r.PutPacked(t.Context(), r.keys, whole, []chunks.Packed{part}, from); err != nil || added != 3*sealedPiece {
		t.Errorf("added %d bytes: %v", added, err)
	}
	r.expect("v2", 3, 4, 5, 6)
	r.drop("v1", "v2")
	r.expect("a", 1, 3, 1, 3, 4, 5, 6)
	check(t, r.verify("a", true))
	r.drop("a")
	r.expectEmpty()
}

func sharedPacksAreTrimmed(t *testing.T, r packRig) {
	r.put("a", span(0, 10)...)
	r.put("b", span(1, 9)...)
	r.put("c", 2, 7)
	r.drop("a")
	r.expectStored(10)
	r.later().drop()
	r.expectStored(8)
	if added := r.put("b2", span(0, 9)...); added != 1 {
		t.Errorf("added %d chunks to a trimmed pack's", added)
	}
	release, err := r.Hold(t.Context())
	check(t, err)
	r.drop("b", "b2")
	r.expectStored(9)
	release()
	r.drop()
	r.expectStored(2)
	r.expect("c", 2, 7)
	r.drop("c")
	r.expectEmpty()
}

func keysRotate(t *testing.T, r packRig) {
	f, from := r.file("loose", pieces(1, 2))
	_, err := r.PutSealed(t.Context(), r.keys, f.Sealed, nil, from)
	check(t, err)
	r.put("a1", 1, 2)
	rotated, onlyNew := r, r
	rotated.keys = chunks.Keys{tenantKey(t, "new"), r.keys[0]}
	onlyNew.keys = rotated.keys[:1]
	if added := rotated.put("a2", 1, 2, 3); added != 1 {
		t.Errorf("added %d chunks after a rotation", added)
	}
	for _, err := range []error{r.verify("a2", false), onlyNew.verify("a2", false), onlyNew.verify("a2", true), onlyNew.verify("loose", true)} {
		if !errors.Is(err, faults.Corrupt) || !strings.Contains(err.Error(), "unknown encryption key") {
			t.Errorf("without a key: %v", err)
		}
	}
	if added := onlyNew.put("a3", 1, 2, 3); added != 2 {
		t.Errorf("added %d chunks without the old key", added)
	}
	r.drop("a1")
	rotated.expect("loose", 1, 2)
	rotated.expect("a2", 1, 2, 3)
	onlyNew.expect("a3", 1, 2, 3)
	r.drop("loose", "a2", "a3")
	r.expectEmpty()
}

var damages = map[string]func([]byte) []byte{
	"missing":   func([]byte) []byte { return nil },
	"truncated": func(b []byte) []byte { return b[:len(b)-1] },
	"altered":   func(b []byte) []byte { b[len(b)/2]++; return b },
}

func damageIsNotReused(t *testing.T, r packRig) {
	for _, suffix := range []string{".pack", ".refs"} {
		for how, change := range damages {
			r.repair = suffix == ".pack" && how == "altered" // which only a read shows
			r.put("a1", 1, 2, 3)
			keys, _ := r.objects(suffix)
			r.alter(keys[0], change)
			reader := r.with(func(op, key string) error {
				if op == "remove" || op == "set" {
					t.Errorf("a read changes %s", key)
				}
				return nil
			})
			_, err := readSealed(t.Context(), reader.Store, r.keys, "a1")
			if found := reader.verify("a1", r.repair); !errors.Is(err, faults.Corrupt) || !errors.Is(found, faults.Corrupt) {
				t.Errorf("%s %s: %v, and %v", how, suffix, err, found)
			}
			r.put("b1", 1, 2, 3)
			r.repair = false
			r.put("a2", 1, 2, 3)
			r.expect("a2", 1, 2, 3)
			r.drop("a1", "b1", "a2")
			r.expectEmpty()
		}
	}
}

func lostManifestIsCollected(_ *testing.T, r packRig) {
	for _, change := range damages {
		r.put("a", 1, 2)
		r.alter("a.manifest", change)
		r.later().drop()
		r.expectStored(2) // nothing has asked for its removal
		r.drop("a")
		r.expectEmpty()
	}
}

func concurrentUse(t *testing.T, r packRig) {
	var users sync.WaitGroup
	for _, user := range []string{"a", "b", "c"} {
		users.Go(func() {
			for i := range 6 {
				if _, err := r.tryPut(fmt.Sprint(user, i), span(4*i, 4*i+8)...); err != nil {
					t.Error(err)
				}
				r.with(nil).drop(fmt.Sprint(user, i-1))
				r.expect(fmt.Sprint(user, i), span(4*i, 4*i+8)...)
			}
		})
	}
	users.Wait()
	r.drop("a5", "b5", "c5")
	r.expectEmpty()
}

// A host of version 0.3.0 ignores the suggested order, and any host may skip files.
func TestPacksCanBeReadInAnyOrder(t *testing.T) {
	r := newPackRig(t)
	r.put("a", span(0, 600)...)
	f, err := r.OpenSealed(t.Context(), r.keys, "a")
	check(t, err)
	reader, err := r.NewReader(t.Context(), r.keys, f)
	check(t, err)
	defer reader.Close()
	for _, position := range slices.Repeat(rand.New(rand.NewPCG(1, 1)).Perm(600)[:100], 2) {
		check(t, reader.Read(position, func(b []byte) error {
			if !bytes.Equal(b, pieces(position)) {
				t.Errorf("other data at %d", position)
			}
			return nil
		}))
	}
}

func TestCollectionDoesNotGrowWithTheStore(t *testing.T) {
	cost := func(families, copies int) int {
		r := newPackRig(t)
		for i := range families * copies {
			r.family = fmt.Sprint(i % families)
			r.put(fmt.Sprint("a", i), i)
		}
		n := r.requests(func(r packRig) { r.drop("a0") })
		r.later().drop()
		r.expectStored(families*copies - 1)
		return n
	}
	if usual, wide, deep := cost(1, 2), cost(10, 2), cost(1, 20); wide > usual || deep > usual {
		t.Errorf("%d requests; %d with more families, and %d with more copies", usual, wide, deep)
	}
}

// atEachStep runs a scenario once for each of its requests. reached compares a request's number with that one.
func atEachStep(t *testing.T, scenario func(r packRig, reached func() int64)) {
	for at := int64(1); ; at++ {
		var step atomic.Int64
		r := newPackRig(t)
		r.put("kept", 1)
		r.put("old", 1, 2, 3, 4, 5, 6, 7, 8)
		r.put("part", 2, 3)
		scenario(r, func() int64 { return step.Add(1) - at })
		r.expect("kept", 1)
		if t.Failed() {
			t.Fatalf("at step %d", at)
		} else if step.Load() < at {
			return
		}
	}
}

func TestPackOperationsInterleave(t *testing.T) {
	write := func(r packRig) { r.put("new", 3, 4, 9) }
	collect := func(r packRig) { r.drop("old") }
	for name, pair := range map[string][2]func(packRig){
		"a collection in a write":      {write, collect},
		"a write in a collection":      {collect, write},
		"a collection in a read":       {func(r packRig) { r.expect("part", 2, 3) }, func(r packRig) { collect(r); write(r) }},
		"a collection in a collection": {collect, func(r packRig) { write(r); r.later().drop("old", "part") }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atEachStep(t, func(r packRig, reached func() int64) {
				inner := sync.OnceFunc(func() { pair[1](r) })
				pair[0](r.with(func(_, _ string) error {
					if reached() == 0 {
						inner()
					}
					return nil
				}))
				inner()
				r.drop("part")
				r.later().drop()
				r.expect("new", 3, 4, 9)
				r.expectStored(4)
			})
		})
	}
}

func TestPackCrashesLeaveNothingForGood(t *testing.T) {
	t.Parallel()
	atEachStep(t, func(r packRig, reached func() int64) {
		dying := r.with(func(_, _ string) error {
			if reached() >= 0 {
				return errors.New("crashed")
			}
			return nil
		})
		_, _ = dying.tryPut("new", 3, 4, 9)
		_ = dying.tryDrop("old")
		r.later().drop()
		r.expect("part", 2, 3)
		if !errors.Is(r.verify("new", true), faults.Missing) {
			r.expect("new", 3, 4, 9)
			r.drop("new")
		}
		r.drop("old", "part")
		if keys, _ := r.objects(""); len(keys) != 3 {
			t.Errorf("left in the store: %v", keys)
		}
	})
}

func TestPackedWriteFailsIfItLosesItsDraft(t *testing.T) {
	r := newPackRig(t)
	_, err := r.with(func(op, key string) error {
		if op == "set" && strings.HasSuffix(key, ".refs") {
			r.later().drop()
		}
		return nil
	}).tryPut("a", 1)
	if !errors.Is(err, faults.Unavailable) {
		t.Errorf("got %v", err)
	}
	r.drop("a")
	r.expectEmpty()
}

func TestRemainsOfALostRemovalAreFound(t *testing.T) {
	r := newPackRig(t)
	r.put("kept", 1)
	r.put("removed", 1, 2)
	check(t, r.RemoveSealed(t.Context(), "removed", false))
	check(t, r.blobs.List(t.Context(), "packs/queue", func(key string, _ blob.Info) error { return r.blobs.Remove(t.Context(), key) }))
	r.later().drop()
	r.expectStored(2)
	if names, err := r.Remains(t.Context()); len(names) > 0 || err != nil {
		t.Errorf("a new file may still get its manifest: %v, %v", names, err)
	}
	names, err := r.later().Remains(t.Context())
	check(t, err)
	for _, name := range append(names, "kept") {
		check(t, r.Requeue(t.Context(), name))
	}
	r.later().drop()
	r.expectStored(1)
	r.expect("kept", 1)
}

func lostRefsFreeNothing(t *testing.T, r packRig) {
	r.put("a1", 1, 2)
	keys, _ := r.objects(".refs")
	var lost []byte
	r.alter(keys[0], func(b []byte) []byte { lost = b; return nil })
	r.put("a2", 3)
	r.drop("a2")
	check(t, r.blobs.Set(t.Context(), keys[0], lost))
	r.expect("a1", 1, 2)
	r.drop("a1")
	r.expectEmpty()
}
