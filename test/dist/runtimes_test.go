package dist

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"testing"
)

// The root file system runs as under the chart: read-only, as the image's user, without new
// privileges, and with empty volumes. It has no network, so the packages are local.
func TestTheRuntimesImageRunsStdioServers(t *testing.T) {
	dir, archive := t.TempDir(), released(t, "*_runtimes.tar")
	must(t, dir, `skopeo inspect "docker-archive:$1:$2"; skopeo copy -q "oci-archive:$1" oci:layout:image; umoci unpack --image layout:image bundle
		cmp bundle/rootfs/usr/bin/mcpraft "$3/mcpraft"`, archive, image+"-runtimes", unpacked(t))
	wantWords(t, must(t, dir, `cat "$1"`, released(t, "*_runtimes_*.txt")), "conda-forge nodejs-26.", "conda-forge uv-", "conda-forge git-", "debian python3-")
	var spec struct {
		Process struct {
			User struct{ UID, GID int }
			Env  []string
		}
	}
	if err := json.Unmarshal([]byte(must(t, dir, "cat bundle/config.json")), &spec); err != nil {
		t.Fatal(err)
	}
	p := spec.Process
	args := append([]string{filepath.Join(repository, "test/dist/testdata/runtimes"), fmt.Sprint(p.User.UID, ":", p.User.GID)}, p.Env...)
	said := must(t, dir, `exec timeout -s KILL 600 unshare --net --mount --pid --kill-child sh -ec '
		root=bundle/rootfs user=$2; cp -R "$1/." $root/srv; chmod -R a+rX $root/srv; shift 2
		ip link set lo up
		mount --bind -o ro $root $root; mount -t proc proc $root/proc; mount --rbind /dev $root/dev
		for volume in tmp var/lib/mcpraft var/cache/mcpraft; do mount -t tmpfs -o uid=${user%:*},mode=0770 tmpfs $root/$volume; done
		exec setpriv --no-new-privs env -i "$@" /usr/sbin/chroot --userspec=$user $root sh /srv/check.sh' sh "$@"`, args...)
	for _, level := range []string{"auto", "strict"} {
		wantWords(t, said, level+": Node.js runs as mcpraft", level+": Python runs as mcpraft with git version")
	}
}
