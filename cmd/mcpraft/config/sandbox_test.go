package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

var (
	pathKey  = regexp.MustCompile(`(^|_)(files?|dirs?|director(y|ies)|paths?|folder|socket|module|command|program)$`)
	pathHelp = regexp.MustCompile(`(?i)^([\w, ]+: )?(\w+ ){0,2}(files?|director(y|ies))\b|absolute path`)
)

// fillStrings sets every string in v to a path that is named after its setting, and calls visit.
func fillStrings(v reflect.Value, setting string, tag reflect.StructTag, visit func(setting, value string, tag reflect.StructTag)) {
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			fillStrings(v.Field(f.index), under(setting, f.key), v.Type().Field(f.index).Tag, visit)
		}
	case reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		fillStrings(item, setting+".NAME", tag, visit)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("name"), item)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillStrings(v.Index(0), setting, tag, visit)
	case reflect.String:
		if v.SetString("/" + setting); tag.Get("path") == pathVariables {
			v.SetString("KEY=/" + setting)
		}
		visit(setting, "/"+setting, tag)
	}
}

func TestEveryPathSettingIsProtected(t *testing.T) {
	var l Loaded
	tags := make(map[string]reflect.StructTag)
	fillStrings(reflect.ValueOf(&l.Config).Elem(), "", "", func(setting, _ string, tag reflect.StructTag) { tags[setting] = tag })
	p := l.protectedPaths(nil, confine.Protected{})
	for setting, tag := range tags {
		key := setting[strings.LastIndex(setting, ".")+1:]
		secret, readOnly := slices.Contains(p.Secret, "/"+setting), slices.Contains(p.ReadOnly, "/"+setting)
		switch kind := tag.Get("path"); {
		case kind == "" && tag.Get("enum") == "" && (pathKey.MatchString(key) || pathHelp.MatchString(tag.Get("help"))):
			t.Errorf("%s names a file or directory, but has no path tag: see protected.go", setting)
		case kind == "" || kind == pathProgram && strings.HasPrefix(setting, "upstreams.commands."):
		case !secret && (!readOnly || strings.Contains(tag.Get("help"), "not be readable")):
			t.Errorf("%s, with the path tag %q, is not protected from sandboxed programs", setting, kind)
		}
	}
}

func TestAWSCredentialFilesAreProtectedIfASecretUsesThem(t *testing.T) {
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "/run/pod-token")
	for secret, want := range map[UpstreamSecret]bool{
		{File: "/token"}: false,
		{AWS: AWSSigning{Region: "us-west-2", AccessKeyFile: "/id"}}: false,
		{AWS: AWSSigning{Region: "us-west-2"}}:                       true,
	} {
		l := Loaded{Config: Config{Upstreams: Upstreams{Secrets: map[string]UpstreamSecret{"s": secret}}}}
		if got := slices.Contains(l.protectedPaths(nil, confine.Protected{}).Secret, "/run/pod-token"); got != want {
			t.Errorf("with %+v, the token file is protected: %t", secret, got)
		}
	}
}

func TestAWSFilesAreProtectedBeforeTheyExist(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", "")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(home, "profiles"))
	l := Loaded{Config: Config{Upstreams: Upstreams{Secrets: map[string]UpstreamSecret{"s": {AWS: AWSSigning{Region: "us-west-2"}}}}}}
	for _, name := range []string{".aws/credentials", ".aws/sso/cache", "profiles"} {
		if !slices.Contains(l.protectedPaths(nil, confine.Protected{}).Secret, filepath.Join(home, name)) {
			t.Errorf("a sandboxed program can read %s once it exists", name)
		}
	}
}

func TestEveryPathSettingDeclaresWhenItIsRead(t *testing.T) {
	var l Loaded
	tags := make(map[string]reflect.StructTag)
	fillStrings(reflect.ValueOf(&l.Config).Elem(), "", "", func(setting, _ string, tag reflect.StructTag) { tags[setting] = tag })
	compared := l.StartupSecrets()
	for setting, tag := range tags {
		_, isCompared := compared[strings.ReplaceAll(setting, "NAME", "name")]
		switch when := tag.Get("read"); {
		case (tag.Get("path") != "") != slices.Contains([]string{readAtStart, readOnUse, readNever}, when):
			t.Errorf("%s must have both a path tag and a read tag, or neither: see reload.go", setting)
		case isCompared != (when == readAtStart):
			t.Errorf("%s has the read tag %q; a reload compares its file: %t", setting, when, isCompared)
		}
	}
}

func TestProcessesGetTheDefaultLevelAndEachOthersSecrets(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file := write("node.yaml", `
node: {name: n1}
upstreams:
  commands:
    plain: {command: a}
    open: {command: a, sandbox: {level: off}}
    offline: {command: a, sandbox: {level: strict, network: none}}
`)
	fromFile, err := ReadCommands(write("commands.yaml", `
online: {command: a, env_files: [KEY=/run/key], sandbox: {level: strict, network: any}}
listed: {command: a, sandbox: {level: strict, network: [api.example], ports: [5432]}}
`))
	if err != nil {
		t.Fatal(err)
	}
	for level, want := range map[string]confine.Policy{"auto": {Level: confine.Shield, Optional: true}, "shield": {Level: confine.Shield}, "off": {Level: confine.Off}} {
		l, err := Load(Layers{Files: []string{file}, Set: []string{"upstreams.sandbox.default=" + level}})
		if err != nil {
			t.Fatal(err)
		}
		all := l.Processes(fromFile, confine.Protected{})
		got := all["plain"].Sandbox
		if got.Level != want.Level || got.Optional != want.Optional || !slices.Contains(got.Protected.Secret, "/run/key") || !slices.Contains(got.Protected.Secret, file) {
			t.Errorf("default %s: got %+v", level, got)
		}
		for name, network := range map[string]confine.Network{"offline": confine.NoNetwork, "online": confine.AnyNetwork, "listed": confine.Proxied} {
			if got := all[name].Sandbox; got.Level != confine.Strict || got.Optional || got.Network != network {
				t.Errorf("default %s: %s has %+v", level, name, got)
			}
		}
		if got := all["open"].Sandbox.Level; got != confine.Off {
			t.Errorf("default %s: an explicit off became %s", level, got)
		}
	}
}

func TestThePeerKeysKubernetesVolumeIsProtected(t *testing.T) {
	volume := t.TempDir()
	l := Loaded{Config: Config{Listen: Listen{Peer: Listener{TLS: "node"}}, TLS: TLS{Profiles: map[string]Profile{"node": {KeyFile: volume + "/n1.key"}}}}}
	protected := func() bool { return slices.Contains(l.protectedPaths(nil, confine.Protected{}).Secret, volume) }
	before := protected()
	if err := os.Symlink("..2026_01_01", volume+"/..data"); err != nil {
		t.Fatal(err)
	}
	if before || !protected() {
		t.Errorf("protected as an ordinary directory: %t; as a volume: %t", before, protected())
	}
}
