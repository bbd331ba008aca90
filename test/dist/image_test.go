package dist

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const image = "ghcr.io/mcpraft/mcpraft:" + version

// bundle is the image as others read it: skopeo chooses this machine's, and umoci unpacks it for a runtime.
func bundle(t *testing.T) string {
	return made(t, "bundle", `skopeo copy -q "oci-archive:$2" oci:layout:image; umoci unpack --image layout:image "$1"`, released(t, "*_image.tar"))
}

func TestTheImageIsANodeThatDoesItsJob(t *testing.T) {
	var spec struct {
		Process struct {
			User      struct{ UID, GID int }
			Args, Env []string
		}
	}
	text, err := os.ReadFile(filepath.Join(bundle(t), "config.json"))
	if err != nil || json.Unmarshal(text, &spec) != nil || spec.Process.User.UID == 0 {
		t.Fatalf("the bundle: %v\n%s", err, text)
	}
	host := boot(t, "host")[0] // for its network, from which the test reaches the container's ports
	volume := t.TempDir()
	must(t, "", `cp -a "$1/rootfs/var/lib/mcpraft" "$2"`, bundle(t), volume)
	// As a runtime does it: process 1, the image's user, nothing writable but the volume.
	const run = `init=$1 root=$2/rootfs volume=$3/mcpraft user=$4; shift 4
		exec nsenter --target $init --net unshare --mount --pid --kill-child=TERM sh -ec '
			root=$1 volume=$2 user=$3; shift 3
			mkdir -p $root/proc $root/dev; mount --bind -o ro $root $root; mount -t proc proc $root/proc; mount --rbind /dev $root/dev
			mount --bind $volume $root/var/lib/mcpraft
			while [ $1 != -- ]; do export "$1"; shift; done; shift
			exec /usr/sbin/chroot --userspec=$user $root "$@"' sh $root $volume $user "$@"`
	p := spec.Process
	in := slices.Concat([]string{host.init, bundle(t), volume, fmt.Sprint(p.User.UID, ":", p.User.GID)}, p.Env, []string{"--"})
	inside := func(args ...string) (string, error) {
		return shell(scratch, run, slices.Concat(in, p.Args[:1], args)...)
	}
	_, url := serveDemo(t)
	var token string
	for life := range 2 {
		node := exec.Command("sh", slices.Concat([]string{"-ec", run, "sh"}, in, p.Args, []string{"--set", "upstreams.allow_private=true"})...)
		node.Stderr, node.SysProcAttr = t.Output(), &syscall.SysProcAttr{Setpgid: true}
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		stop := func() error {
			_ = syscall.Kill(-node.Process.Pid, syscall.SIGTERM)
			return node.Wait()
		}
		t.Cleanup(func() { _ = stop() })
		if life == 0 {
			eventually(t, func() error { _, err := inside("upstreams", "add", "demo", url); return err })
			said, err := inside("token", "create", "laptop", "--role", "admin")
			if err != nil {
				t.Fatal(err)
			}
			token = said[strings.Index(said, "mcpraft_laptop_"):]
			token = strings.Fields(token)[0]
		}
		host.says(fmt.Sprintf(`curl -sS http://%s:7440/mcp -H "Authorization: Bearer %s" -H "Content-Type: application/json" -H "Accept: application/json, text/event-stream" \
			-H "Mcp-Protocol-Version: 2026-07-28" -H "Mcp-Method: tools/call" -H "Mcp-Name: demo__add" -d '{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "demo__add",
			"arguments": {"a": 20, "b": 22}, "_meta": {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}}}'`, host.addr, token), `"sum":42`)
		if said, err := inside("tools", "call", "demo__add", "a=20", "b=22"); err != nil || !strings.Contains(said, "42") {
			t.Errorf("a call from inside: %v\n%s", err, said)
		}
		if said, _ := inside("status", "-o", "json"); !strings.Contains(said, `"landlock_abi"`) || strings.Contains(said, `"landlock_abi": 0`) {
			t.Errorf("the node cannot sandbox stdio servers:\n%s", said)
		}
		if err := stop(); err != nil {
			t.Errorf("the node's end: %v", err)
		}
	}
}

func TestOlderDockersFindTheImage(t *testing.T) {
	wantWords(t, must(t, "", `skopeo inspect "docker-archive:$1:$2"`, released(t, "*_image.tar"), image), `"org.opencontainers.image.version": "`+version+`"`)
}

func TestTheDockerfileRunsWhatTheImageRuns(t *testing.T) {
	var described struct {
		Config struct {
			User                 string
			Env, Entrypoint, Cmd []string
		}
	}
	if err := json.Unmarshal([]byte(must(t, "", `skopeo inspect --config "oci-archive:$1"`, released(t, "*_image.tar"))), &described); err != nil {
		t.Fatal(err)
	}
	c := described.Config
	list := func(words []string) string { return `["` + strings.Join(words, `", "`) + `"]` }
	stages := strings.Split(must(t, clone, "cat Dockerfile"), "\nFROM ")
	images := slices.DeleteFunc(stages, func(stage string) bool { return !strings.Contains(stage, "COPY --from=build /out/ /") })
	if len(images) != 2 {
		t.Fatalf("%d stages copy the binary, want the plain image and the runtimes image", len(images))
	}
	for _, stage := range images {
		wantWords(t, stage, "USER "+c.User, "ENV "+strings.Join(c.Env[1:], " "), "ENTRYPOINT "+list(c.Entrypoint), "CMD "+list(c.Cmd))
	}
}
