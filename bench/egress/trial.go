package main

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

// The properties of a distant mirror.
const (
	mirrorDelay          = 30 * time.Millisecond
	mirrorBytesPerSecond = 20e6
)

// distant delays each response of a mirror, and limits its rate.
func distant(mirror http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mirror.ServeHTTP(&pacedWriter{w, time.Now().Add(mirrorDelay)}, r)
	})
}

type pacedWriter struct {
	http.ResponseWriter
	due time.Time
}

func (w *pacedWriter) Write(p []byte) (int, error) {
	w.due = w.due.Add(time.Duration(float64(len(p)) / mirrorBytesPerSecond * float64(time.Second)))
	time.Sleep(time.Until(w.due))
	return w.ResponseWriter.Write(p)
}

// trial times a sandbox that installs packages with apt and pip, from its create to its delete.
func (s *setup) trial() []bench.Figure {
	image, config := s.Registry+"/trial:latest", v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}}
	s.Check(ociimage.Push(s.tb.Context(), image, ociimage.File(service.Downloaded(s.tb, "harness-image.sh")), gzip.NoCompression, config))
	s.AddTemplate("trial", image)
	s.Must("volume", "create", "packages", "--size", "64Mi")
	seconds := func(flags string) float64 {
		start := time.Now()
		args := strings.Fields("sandbox run trial --user root --memory 1Gi --disk 1Gi " + flags + " -- bash -c")
		s.Must(append(args, rig.InstallPackages)...)
		return time.Since(start).Seconds()
	}
	seconds("--record packages")
	var replayed, live []float64
	for range s.rounds {
		replayed, live = append(replayed, seconds("--replay packages")), append(live, seconds("--allow-out packages."+rig.Domain))
	}
	return []bench.Figure{{
		Name: "egress.replay_trial_vs_live", Value: bench.Median(replayed) / bench.Median(live), Unit: "x", N: s.rounds,
		Note: fmt.Sprintf("apt with Debian's whole index, and pip: %.1f s replayed, %.1f s from a mirror with 30 ms of delay and 20 MB/s",
			bench.Median(replayed), bench.Median(live)),
	}}
}
