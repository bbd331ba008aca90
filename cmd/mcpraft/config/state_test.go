package config

import (
	"strings"
	"testing"
)

func TestStateDirectoriesMustNotContainTheNodesKeys(t *testing.T) {
	for _, c := range []struct{ set, want string }{
		{set: "state.dir=/etc/mcpraft/state.d state.secrets_dir=/run/secrets"},
		{set: "state.dir=/etc/mcpraft/key"},
		{set: "state.dir=/etc/mcpraft state.allow_any_secret=true"},
		{set: "state.dir=/etc/mcpraft", want: "state.dir: /etc/mcpraft contains auth.key_file"},
		{set: "state.secrets_dir=/srv/data/", want: "state.secrets_dir: /srv/data/ contains node.data_dir"},
		{set: "state.secrets_dir=/", want: "state.secrets_dir: / contains"},
		{set: "state.dir=/tls tls.profiles.a.cert_file=/a.crt tls.profiles.a.key_file=/tls/a.key", want: "contains tls.profiles.a.key_file"},
		{set: "state.dir=/srv/state auth.key_file= keys.root.main.file=/srv/state/main", want: "contains keys.root.main.file"},
	} {
		_, err := Load(Layers{Set: strings.Fields("node.name=n1 node.data_dir=/srv/data auth.key_file=/etc/mcpraft/keys " + c.set)})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.set, err, c.want)
		}
	}
}
