package chart

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// machine is the address of the test in the network of the pods.
const machine = "10.77.0.1"

// A kubelet runs pods from the objects of the release mcpraft, and stands in for the DNS and the service.
// Only dial may be called by other goroutines.
type kubelet struct {
	t        *testing.T
	programs string
	dir      string
	secrets  []runtime.Object
	objects  []runtime.Object // of the chart
	pods     map[string]*pod  // that run
	started  int              // no address is given twice

	mu        sync.Mutex
	endpoints []string // addresses of the pods that the service chooses from
}

type pod struct {
	name, address string
	dir           string // of its root, its log and its volumes but the data
	spec          core.PodSpec
	process       *exec.Cmd
}

func newKubelet(t *testing.T, programs string) *kubelet {
	check(t, errors.Join(ip("link set lo up"), ip("link add pods address 02:00:00:00:00:01 type bridge"), ip("address add "+machine+"/24 dev pods"), ip("link set pods up")))
	syscall.Umask(0o022)
	return &kubelet{t: t, programs: programs, dir: t.TempDir(), pods: map[string]*pod{}}
}

// apply takes the chart with these values. Pods that run see only their files change.
func (k *kubelet) apply(values string) {
	there := slices.Clone(k.secrets)
	for _, object := range k.objects {
		if config, ok := object.(*core.ConfigMap); ok {
			config.Namespace = namespace
			there = append(there, config)
		}
	}
	for _, p := range k.pods {
		object := podThatIs(p.name, core.ConditionTrue)
		object.Spec = p.spec
		there = append(there, object)
	}
	k.objects = decode(k.t, render(k.t, values, there...).manifest())
	for _, p := range k.pods {
		for _, v := range p.spec.Volumes {
			k.volume(p, v)
		}
	}
}

func (k *kubelet) set() *apps.StatefulSet { return find[*apps.StatefulSet](k.t, k.objects, "mcpraft") }

// start runs a pod of the StatefulSet. Its name does not resolve before publish.
func (k *kubelet) start(i int) *pod {
	spec := k.set().Spec.Template.Spec.DeepCopy()
	claim := k.set().Spec.VolumeClaimTemplates[0].Name
	spec.Volumes = append(spec.Volumes, core.Volume{
		Name: claim, VolumeSource: core.VolumeSource{PersistentVolumeClaim: &core.PersistentVolumeClaimVolumeSource{ClaimName: claim + "-" + podName(i)}},
	})
	p := k.run(podName(i), *spec)
	k.pods[p.name] = p
	return p
}

func (k *kubelet) run(name string, spec core.PodSpec) *pod {
	k.started++
	p := &pod{name: name, address: fmt.Sprintf("10.77.0.%d", 1+k.started), dir: k.t.TempDir(), spec: spec}
	c := k.containerOf(p)
	log := must(os.Create(filepath.Join(p.dir, "log")))
	defer log.Close()
	p.process = exec.Command(must(os.Executable()))
	p.process.Env = append(os.Environ(), containerVariable+"=1")
	p.process.Stdout, p.process.Stderr = log, log
	p.process.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	stdin := must(p.process.StdinPipe())
	check(k.t, p.process.Start())
	k.t.Cleanup(func() {
		_ = p.process.Process.Kill() // unless it has ended
		_ = p.process.Wait()
		if k.t.Failed() {
			k.t.Logf("%s at %s:\n%s", p.name, p.address, p.log())
		}
	})
	check(k.t, ip(fmt.Sprintf("link add pod%d up master pods type veth peer name eth0 netns %d", k.started, p.process.Process.Pid)))
	check(k.t, errors.Join(json.NewEncoder(stdin).Encode(c), stdin.Close()))
	return p
}

func (p *pod) log() string { return string(must(os.ReadFile(filepath.Join(p.dir, "log")))) }

// containerOf lays out the image and the volumes of p.
func (k *kubelet) containerOf(p *pod) container {
	spec, user := p.spec.Containers[0], p.spec.SecurityContext
	c := container{
		Root: filepath.Join(p.dir, "root"), Hostname: p.name, Address: p.address,
		User: int(*user.RunAsUser), Groups: []int{int(*user.RunAsGroup), int(*user.FSGroup)},
		Argv: append([]string{"/usr/bin/mcpraft"}, spec.Args...), Env: k.environment(p),
	}
	for _, file := range []string{"usr/bin/mcpraft", "dev/null", "etc/hosts", "proc/.keep"} {
		check(k.t, os.MkdirAll(filepath.Dir(filepath.Join(c.Root, file)), 0o755))
		check(k.t, os.WriteFile(filepath.Join(c.Root, file), nil, 0o644))
	}
	c.Mounts = []mount{
		{c.Root, "/", *spec.SecurityContext.ReadOnlyRootFilesystem},
		{filepath.Join(k.programs, "mcpraft"), "/usr/bin/mcpraft", true},
		{"/dev/null", "/dev/null", false},
	}
	for _, m := range spec.VolumeMounts {
		i := slices.IndexFunc(p.spec.Volumes, func(v core.Volume) bool { return v.Name == m.Name })
		check(k.t, os.MkdirAll(filepath.Join(c.Root, m.MountPath), 0o755))
		c.Mounts = append(c.Mounts, mount{k.volume(p, p.spec.Volumes[i]), m.MountPath, m.ReadOnly})
	}
	return c
}

// environment is that of the image, what Kubernetes always adds, and the container's with $(NAME) replaced.
func (k *kubelet) environment(p *pod) []string {
	env := []string{"HOME=/var/cache/mcpraft", "PATH=/usr/bin", "HOSTNAME=" + p.name}
	if links := p.spec.EnableServiceLinks; links == nil || *links {
		env = append(env, "MCPRAFT_PORT=tcp://10.96.0.7:7440", "MCPRAFT_SERVICE_HOST=10.96.0.7", "MCPRAFT_A__B_SERVICE_HOST=10.96.0.8")
	}
	fields := map[string]string{"metadata.name": p.name, "metadata.namespace": namespace}
	var known []string
	for _, v := range p.spec.Containers[0].Env {
		value := strings.NewReplacer(known...).Replace(v.Value)
		if v.ValueFrom != nil {
			value = fields[v.ValueFrom.FieldRef.FieldPath]
		}
		env, known = append(env, v.Name+"="+value), append(known, "$("+v.Name+")", value)
	}
	return env
}

// volume makes the directory of v, or brings it up to date: root's, and open to the pod's fsGroup.
func (k *kubelet) volume(p *pod, v core.Volume) string {
	dir, mode := filepath.Join(p.dir, "volumes", v.Name), os.FileMode(0o777)
	switch {
	case v.HostPath != nil:
		return v.HostPath.Path
	case v.PersistentVolumeClaim != nil:
		dir, mode = filepath.Join(k.dir, v.PersistentVolumeClaim.ClaimName), 0o775
		check(k.t, os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700))
	}
	group := int(*p.spec.SecurityContext.FSGroup)
	check(k.t, errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, group), os.Chmod(dir, mode|os.ModeSetgid)))
	switch {
	case v.Projected != nil:
		k.project(dir, v.Projected)
	case v.ConfigMap != nil:
		source := core.VolumeProjection{ConfigMap: &core.ConfigMapProjection{LocalObjectReference: v.ConfigMap.LocalObjectReference}}
		k.project(dir, &core.ProjectedVolumeSource{Sources: []core.VolumeProjection{source}, DefaultMode: v.ConfigMap.DefaultMode})
	case v.Secret != nil:
		source := core.VolumeProjection{Secret: &core.SecretProjection{LocalObjectReference: core.LocalObjectReference{Name: v.Secret.SecretName}, Items: v.Secret.Items}}
		k.project(dir, &core.ProjectedVolumeSource{Sources: []core.VolumeProjection{source}, DefaultMode: v.Secret.DefaultMode})
	}
	return dir
}

// project writes files as a kubelet does: each is a link through ..data, which is replaced in one step.
func (k *kubelet) project(dir string, v *core.ProjectedVolumeSource) {
	files := map[string][]byte{}
	for _, source := range v.Sources {
		if source.ConfigMap != nil {
			for name, text := range find[*core.ConfigMap](k.t, k.objects, source.ConfigMap.Name).Data {
				files[name] = []byte(text)
			}
			continue
		}
		data := find[*core.Secret](k.t, k.secrets, source.Secret.Name).Data
		if source.Secret.Items == nil {
			maps.Copy(files, data)
		}
		for _, item := range source.Secret.Items {
			files[item.Path] = data[item.Key]
		}
	}
	version := must(os.MkdirTemp(dir, "..version"))
	check(k.t, os.Chmod(version, 0o755|os.ModeSetgid))
	mode := os.FileMode(*cmp.Or(v.DefaultMode, new(core.ProjectedVolumeSourceDefaultMode))) | 0o440
	for name, data := range files {
		check(k.t, os.WriteFile(filepath.Join(version, name), data, mode))
		_ = os.Symlink("..data/"+name, filepath.Join(dir, name)) // unless it is there
	}
	check(k.t, os.Symlink(filepath.Base(version), filepath.Join(dir, "..new")))
	check(k.t, os.Rename(filepath.Join(dir, "..new"), filepath.Join(dir, "..data")))
}

// publish tells every pod the names of the headless service, as its search path completes them. Go keeps
// what it read of /etc/hosts for five seconds, so a former address lingers as it does in a cache of the DNS.
func (k *kubelet) publish() {
	service := find[*core.Service](k.t, k.objects, k.set().Spec.ServiceName)
	var hosts strings.Builder
	for _, p := range k.pods {
		if service.Spec.PublishNotReadyAddresses || p.passes(p.spec.Containers[0].ReadinessProbe) {
			fmt.Fprintf(&hosts, "%s %s %[2]s.%s %[2]s.%[3]s.svc\n", p.address, p.name+"."+service.Name, namespace)
		}
	}
	for _, p := range k.pods {
		check(k.t, os.WriteFile(filepath.Join(p.dir, "root/etc/hosts"), []byte(hosts.String()), 0o644))
	}
}

// prober looks at no certificate, like a kubelet.
var prober = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}

func (p *pod) passes(probe *core.Probe) bool {
	get, ports := probe.HTTPGet, p.spec.Containers[0].Ports
	port := ports[slices.IndexFunc(ports, func(c core.ContainerPort) bool { return c.Name == get.Port.StrVal })]
	client := http.Client{Transport: prober, Timeout: time.Duration(probe.TimeoutSeconds) * time.Second}
	answer, err := client.Get(fmt.Sprintf("%s://%s:%d%s", get.Scheme, p.address, port.ContainerPort, get.Path))
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode < http.StatusBadRequest
}

// await waits until all probes of a pod pass, and gives it to the service.
func (k *kubelet) await(i int) {
	k.t.Helper()
	p := k.pods[podName(i)]
	c := p.spec.Containers[0]
	for _, probe := range []*core.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		eventually(k.t, p.name+" passes "+probe.HTTPGet.Path, func() bool { return p.passes(probe) })
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.endpoints = append(k.endpoints, p.address)
}

// stop deletes pods: the service drops them, preStop waits, and SIGTERM must end them within their time.
func (k *kubelet) stop(ordinals ...int) {
	k.t.Helper()
	spec := k.set().Spec.Template.Spec
	grace, cancel := context.WithTimeout(k.t.Context(), time.Duration(*spec.TerminationGracePeriodSeconds)*time.Second)
	defer cancel()
	k.mu.Lock()
	for _, i := range ordinals {
		k.endpoints = slices.DeleteFunc(k.endpoints, func(address string) bool { return address == k.pods[podName(i)].address })
	}
	k.mu.Unlock()
	<-time.After(time.Duration(spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds) * time.Second)
	for _, i := range ordinals {
		p := k.pods[podName(i)]
		context.AfterFunc(grace, func() { _ = p.process.Process.Kill() })
		check(k.t, p.process.Process.Signal(syscall.SIGTERM))
		if err := p.process.Wait(); err != nil {
			k.t.Fatalf("%s did not stop in order: %v", p.name, err)
		}
		delete(k.pods, p.name)
	}
	k.publish()
}

// create starts pods at once, and waits for them.
func (k *kubelet) create(ordinals ...int) {
	k.t.Helper()
	for _, i := range ordinals {
		k.start(i)
	}
	k.publish()
	for _, i := range ordinals {
		k.await(i)
	}
}

// restart replaces pods in turn. It leaves minReadySeconds out: the probes alone must do.
func (k *kubelet) restart(ordinals ...int) {
	k.t.Helper()
	for _, i := range ordinals {
		k.stop(i)
		k.create(i)
	}
}

func (k *kubelet) deleteVolume(i int) {
	check(k.t, os.RemoveAll(filepath.Join(k.dir, "data-"+podName(i))))
}

// dial is the service: it connects to any of its pods.
func (k *kubelet) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(addr)
	k.mu.Lock()
	endpoints := slices.Clone(k.endpoints)
	k.mu.Unlock()
	if len(endpoints) == 0 {
		return nil, errors.New("the service has no pod")
	}
	return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(endpoints[rand.N(len(endpoints))], port))
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.After(time.Minute)
	for tick := time.Tick(100 * time.Millisecond); !holds(); {
		select {
		case <-tick:
		case <-deadline:
			t.Fatalf("after a minute it is still not so that %s", what)
		}
	}
}
