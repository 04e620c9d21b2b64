package gpu_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/gpurig"
)

var drivers = []string{"runsc", "oci"}

func TestRealProgramsGiveNativeResults(t *testing.T) {
	if realImage == "" {
		t.Skip("this test needs a real card: run make test-gpu")
	}
	r := start(t)
	scripts := map[string]string{
		"nvidia-smi":         "nvidia-smi --query-gpu=uuid,name,driver_version,memory.total --format=csv,noheader",
		"PyTorch and Triton": gpurig.With("results.py", "python3 results.py"),
		"nvcc":               gpurig.CompileKernel() + "./kernel",
	}
	native := map[string]string{}
	for name, script := range scripts {
		native[name] = r.Native(script)
		t.Logf("%s on this machine:\n%s", name, native[name])
	}
	for _, driver := range drivers {
		id := r.Create(r.allCards(), "--driver", driver)
		for name, script := range scripts {
			if got, err := r.Script(id, script, nil); err != nil || got != native[name] {
				t.Errorf("%s under %s differs (%v):\n%s", name, driver, err, got)
			}
		}
		r.Must("sandbox", "exec", "--user", "65534", "--cwd", "/tmp", id, "--", "sh", "-ec", "unset LD_LIBRARY_PATH\n"+use(false))
		r.Delete(id)
	}
}

func TestDoctorChecksTheDriver(t *testing.T) {
	r := start(t)
	if out := r.Try("doctor").Stdout; !strings.Contains(out, "gVisor supports version") {
		t.Errorf("doctor:\n%s", out)
	}
}

func TestASandboxWithoutACardSeesNone(t *testing.T) {
	r := start(t)
	for _, driver := range drivers {
		// The sandbox may create device nodes, but must not be able to open them.
		out := r.Run(r.Create("--driver", driver), `ls /dev/nvidia* /usr/local/nvidia/lib64/libcuda* 2>/dev/null || true
			for minor in 0 255; do (mknod /dev/probe$minor c 195 $minor && : </dev/probe$minor && echo opened $minor) 2>/dev/null || true; done`)
		if out != "" {
			t.Errorf("under %s, a sandbox without a card has:\n%s", driver, out)
		}
	}
}

func TestASandboxSeesOnlyItsOwnCards(t *testing.T) {
	r := startFake(t, fakegpu.Card{Index: 0, Model: model}, fakegpu.Card{Index: 1, Model: model}, fakegpu.Card{Index: 2, Model: model})
	for _, driver := range drivers {
		one, two := r.Create("--gpu=1", "--driver", driver), r.Create("--gpu=2", "--gpu-type=A100,h100", "--driver", driver)
		for id, want := range map[string]string{one: "/dev/nvidia0\n", two: "/dev/nvidia1\n/dev/nvidia2\n"} {
			if got := r.Run(id, "for card in /dev/nvidia[0-9]*; do : <$card; echo $card; done"); got != want {
				t.Errorf("under %s: cards %q, want %q", driver, got, want)
			}
		}
		if driver == "runsc" { // Under oci, all fake cards have the same device number.
			if _, err := r.Script(one, "mknod /dev/other c 195 1; : </dev/other", nil); err == nil {
				t.Error("a sandbox has opened another's card")
			}
		}
		want := "/usr/local/nvidia/lib64/libcuda.so." + fakegpu.Driver + "\n/usr/local/nvidia/lib64\n0, GPU-"
		if got := r.Run(one, "readlink -f /usr/lib/libcuda.so; echo $LD_LIBRARY_PATH; nvidia-smi"); !strings.HasPrefix(got, want) {
			t.Errorf("under %s: the driver's files: %q, want %q", driver, got, want)
		}
		r.Eventually("the report of the cards", func() bool { return strings.Contains(r.Must("host", "list"), "3/3 "+model) })
		r.Delete(one)
		r.Delete(two)
	}
}
