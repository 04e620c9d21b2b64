// Package time is gVisor's. scripts/runsc.sh adds this file to it.
//
// The vDSO needs two samples of a host clock, and the second is taken a second after the first.
// Until then, every reading of the time is a system call, which was about half of those of a new
// sandbox's first command. A sample from the start of the process makes the vDSO usable at once.
package time

import "time"

// minCalibration keeps the error of the first frequency below about 100 ppm. Later samples correct it.
const minCalibration = 5 * time.Millisecond

var (
	startSamples = map[ClockID][]sample{Monotonic: sampleOnce(Monotonic), Realtime: sampleOnce(Realtime)}
	startTime    = time.Now()
)

func sampleOnce(c ClockID) []sample {
	s := &sampler{clockID: c, clocks: syscallTSCReferenceClocks{}, overhead: defaultOverheadCycles}
	if s.Sample() != nil {
		return nil
	}
	return s.samples
}

// earlySamples returns the samples that a new sampler of c starts with.
func earlySamples(c ClockID) []sample {
	now := time.Now()
	elapsed := now.Sub(startTime)
	step := now.Round(0).Sub(startTime.Round(0)) - elapsed // of the host's wall clock
	if elapsed < minCalibration || step.Abs() > elapsed/1000 {
		return nil
	}
	return append([]sample(nil), startSamples[c]...)
}
