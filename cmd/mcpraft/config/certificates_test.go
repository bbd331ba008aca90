package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

func TestEveryCertificateSettingIsMonitored(t *testing.T) {
	var l Loaded
	var want []string
	certificate := regexp.MustCompile(`(?i)cert|\bCAs?\b|\bca_|PEM|X\.?509|PKCS.?12`)
	fillStrings(reflect.ValueOf(&l.Config).Elem(), "", "", func(setting, _ string, tag reflect.StructTag) {
		switch {
		case strings.Contains(tag.Get("help"), "TLS profile"):
			want = append(want, setting)
		case strings.HasSuffix(setting, "key_file") && !strings.HasSuffix(setting, "private_key_file"), strings.HasPrefix(setting, "tls.profiles."): // a key does not expire; listeners name the profiles
		case tag.Get("path") != "" && certificate.MatchString(setting+" "+tag.Get("help")):
			want = append(want, strings.ReplaceAll(setting, "NAME", "name"))
		}
	})
	l.Config.TLS.Profiles = make(map[string]Profile)
	for _, setting := range want {
		l.Config.TLS.Profiles["/"+setting] = Profile{}
	}
	var got []string
	for _, s := range l.Certificates() {
		got = append(got, s.Setting)
	}
	if !slices.Equal(got, want) || len(want) < 11 {
		t.Errorf("Certificates returns %q, want %q", got, want)
	}
}

func TestOTelCertificatesAreMonitored(t *testing.T) {
	ca, err := peer.MakeCA("test")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "pair.pem")
	if err := os.WriteFile(file, slices.Concat(ca.Pair().Cert, ca.Pair().Key), 0o600); err != nil {
		t.Fatal(err)
	}
	const prefix = "OTEL_EXPORTER_OTLP_"
	l := Loaded{otel: map[string]string{prefix + "CERTIFICATE": file, prefix + "TRACES_CLIENT_CERTIFICATE": file, prefix + "CLIENT_KEY": file}}
	if list := l.Certificates(); len(list) > 0 {
		t.Errorf("without a collector: %v", list)
	}
	l.Config.Telemetry.OTLP.Endpoint = "https://collector.example"
	if list := certexpiry.Inspect(l.Certificates()...); len(list) != 2 || list[0].Kind != certexpiry.Leaf || list[1].Kind != certexpiry.CA {
		t.Errorf("got %v", list)
	}
}

func TestOnlyTheNodeCertificateIsIssuedByTheCluster(t *testing.T) {
	var c Config
	c.Listen.Peer.TLS, c.TLS.Profiles = "node", map[string]Profile{"node": {CertFile: "/node.crt"}, "public": {CertFile: "/public.crt"}}
	for profile, want := range map[string]string{"node": "cluster cert issue", "public": "replace /public.crt"} {
		if fix := c.ProfileCertificate("listen.mcp.tls", profile).Fix; !strings.Contains(fix, want) {
			t.Errorf("%s: %s", profile, fix)
		}
	}
}
