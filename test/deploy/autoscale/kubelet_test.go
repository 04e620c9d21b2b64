package autoscale

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	// outsideIP is the address of this process on the link to a node. The node has no other route.
	outsideIP = "10.77.0.2"
	registry  = outsideIP + ":5000"
	// privateImage holds the values for an image of the guards that only the Secret "pull" can pull.
	privateImage = "global.imageRegistry=" + registry + ",image.repository=busybox,image.tag=latest,image.pullSecrets={pull}"
	createSecret = "kubectl create secret docker-registry --docker-server=" + registry + " --docker-username=user --docker-password=password "
)

// startNode adds a compute node with a real kubelet and containerd, in namespaces of its own. A test can have one.
func (k *kubernetes) startNode(name string) (powerOff func()) {
	t, root := k.t, k.t.TempDir()
	script := render.Source("test", "deploy", "autoscale", "testdata", "node.sh")
	k.sh("cp " + script + " kubeconfig ca.crt " + root + "; echo name=" + name + " registry=" + registry + " >" + root + "/environment")

	// The node ends with its standard input, so also if this process is killed.
	var stderr strings.Builder
	node := exec.Command("bash", "../kube/testdata/enter.sh", root, service.Tool()+":/tools")
	node.Env, node.Stderr, node.SysProcAttr = append(os.Environ(), "LINK=node"), &stderr, &syscall.SysProcAttr{Setpgid: true}
	stdin, err := node.StdinPipe()
	must(t, err)
	stdout, err := node.StdoutPipe()
	must(t, err)
	must(t, node.Start())
	powerOff = sync.OnceFunc(func() {
		_ = exec.Command("ip", "link", "delete", "node").Run() // the link is missing after a failed start
		must(t, stdin.Close())
		if err := node.Wait(); err != nil {
			t.Errorf("the node: %v\n%s", err, &stderr)
		}
		if log, _ := os.ReadFile(filepath.Join(root, "kubelet.log")); t.Failed() { // it may not have started
			t.Logf("kubelet:\n%s", log[max(0, len(log)-3000):])
		}
	})
	t.Cleanup(powerOff)
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "started\n" {
		t.Fatalf("the node did not start: %q, %v", line, err)
	}
	k.sh("ip address add " + outsideIP + "/24 dev node; ip link set node up")
	k.serveImages()
	k.await("kubectl get node "+name+` -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}'`, "True")
	return powerOff
}

// serveImages offers the node a real registry, in which the image of the guards needs a password.
func (k *kubernetes) serveImages() {
	t, address := k.t, service.Registry(k.t)
	service.BusyboxImage(t, address, "sleep")
	busybox, err := os.ReadFile(service.Busybox(t))
	must(t, err)
	service.ImageThatRuns(t, address, "pause", []string{"/sleep", "2147483647"}, nil, service.File{Name: "sleep", Body: string(busybox), Mode: 0o755})

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	server := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "password" && !strings.HasPrefix(r.URL.Path, "/v2/pause/") {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, r)
	})}}
	server.Listener, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", registry)
	must(t, err)
	server.Start()
	t.Cleanup(server.Close)
}
