package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestAURIIsNotLetInByTheWayItIsWritten(t *testing.T) {
	p := policyWith(t, []record.Role{{
		Name: "r", Permissions: []string{"resources.read"},
		Resources: []string{
			"resource/files/file:///srv/docs/*", "resource/files/file:///srv/a%2Fb", "!resource/files/file:///srv/docs/secret/*", "!resource/files/file:///srv/docs/key.txt",
			"resource/wiki/https://wiki.example/*", "!resource/wiki/https://wiki.example/hr/*", "resource/notes/memo://*", "resource/plain/*", "resource/lab/lab://x/*",
			"resource/all/*", "!resource/all/https://wiki.example/hr/*",
		},
	}}, []record.Grant{{Subject: "anyone", Role: "r"}})
	for item, want := range map[string]bool{
		"files/file:///srv/docs/a.txt":               true,
		"files/file:///srv/docs/My%20Notes/%C3%A4.b": true,
		"files/file:///srv/docs/{+path}":             true,
		"files/file:///srv/docs/secrets.txt":         true,
		"files/file:///srv/a%2Fb":                    true, // as it is listed
		"files/file:///srv/a/b":                      false,

		"files/file:///srv/docs/secret/x":              false,
		"files/file:///srv/docs/%73ecret/x":            false,
		"files/file:///srv/docs/%2573ecret/x":          false,
		"files/file:///srv/docs/./secret/x":            false,
		"files/file:///srv/docs//secret/x":             false,
		`files/file:///srv/docs/secret\x`:              false,
		`files/file:///srv/docs/a\..\secret/x`:         false,
		"files/file:///srv/docs/secret%2fx":            false,
		"files/file:///srv/docs/a/../secret/x":         false,
		"files/file:///srv/docs/key.txt":               false,
		"files/file:///srv/docs/key.txt/":              false,
		"files/file:///srv/docs/key.txt?x=1":           false,
		"files/file:///srv/docs/key.txt#x":             false,
		"files/file:///srv/docs/key%2Etxt":             false,
		"files/file:///srv/docs/a%00/x":                false,
		"files/FILE:///srv/docs/a.txt":                 false,
		"files/file://localhost/srv/docs/a.txt":        false,
		"wiki/https://wiki.example/a":                  true,
		"wiki/https://wiki.example/a%2Fb":              true, // wherever it is, it is there
		"wiki/https://wiki.example/hr/x":               false,
		"wiki/https://wiki.example/%68r/x":             false,
		"wiki/https://wiki.example//hr/x":              false,
		"wiki/https://wiki.example/a/../hr/x":          false,
		"wiki/HTTPS://wiki.example/a":                  false,
		"wiki/https://wiki.example@other.example/hr/x": false,
		"notes/memo://Insights":                        true,
		"notes/memo://a//b":                            true,
		"notes/memo://a/%2e%2e/%2e%2e/c":               false,
		"lab/lab://x/../../key":                        false, // x need not be a host
		"plain/x:/../../%2e%2e\\":                      true,
		"lab/lab://x/group%2Fname":                     true,
		"all/https://wiki.example/a%2Fb":               true,
		"all/HTTPS://Wiki.Example/hr/x":                false,
		"all/https://wiki.example/x/%2e%2e/hr/x":       false,
		"lab/lab://x/y/group%2Fname":                   true,
	} {
		if got := p.Of(person("alice")).May(&Act{On: record.Pattern{What: record.PatternResource, Server: item[:index(item)], Name: item[index(item)+1:]}}).OK; got != want {
			t.Errorf("%s: %v", item, got)
		}
	}
}

func index(item string) int {
	for i := range item {
		if item[i] == '/' {
			return i
		}
	}
	return -1
}

func TestRulesApplyToListedNames(t *testing.T) {
	listed := map[string]string{"admin.delete": "crm__admin_delete", "page.get": "crm__page_get", "a.b": "crm__a_b_0123abcd"}
	for _, c := range []struct {
		resources, on []string
		tool          string
		want          bool
	}{
		{[]string{"server/crm", "!tool/crm/admin_*"}, nil, "admin.delete", false},
		{[]string{"server/crm", "!tool/crm/admin_*"}, nil, "admin/unlisted", false},
		{[]string{"server/crm", "!tool/crm/admin_*"}, nil, "page.get", true},
		{[]string{"server/crm", "!tool/c*__*_delete"}, nil, "page_delete", false},
		{[]string{"tool/crm/page_*"}, nil, "page.get", false}, // a rule of an older release does not widen
		{[]string{"tool/crm__page_*"}, nil, "page.get", true},
		{[]string{"tool/crm__page_*"}, nil, "page.unlisted", false},
		{[]string{"tool/crm__a_b"}, nil, "a.b", false},
		{[]string{"tool/crm__a_b_*"}, nil, "a.b", true},
		{[]string{"*"}, []string{"tool/crm__*_get"}, "page.get", true},
		{[]string{"*"}, []string{"tool/crm__*_get"}, "page_get", true},
		{[]string{"*"}, []string{"tool/crm__*_get"}, "page_put", false},
	} {
		p := policyWith(t, []record.Role{{Name: "r", Permissions: []string{"tools.call"}, Resources: c.resources}}, []record.Grant{{Subject: "anyone", Role: "r", On: c.on}})
		p.listed = func(_, own string) string { return listed[own] }
		act := func() *Act { return &Act{On: record.Pattern{What: record.PatternTool, Server: "crm", Name: c.tool}} }
		alice := person("alice")
		may, sees, explained := p.Of(alice).May(act()).OK, p.Of(alice).Sees(act()), p.Explain(alice, act()).OK
		if who := len(p.Who(act())) > 0; may != c.want || sees != c.want || explained != c.want || who != c.want {
			t.Errorf("%v on %v, %s: May %t, Sees %t, Explain %t, Who %t", c.resources, c.on, c.tool, may, sees, explained, who)
		}
	}
}
