package upstreams

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestTheFirstAnswerOfAnUpstreamIsOfWhatWasSaved(t *testing.T) {
	saved := time.Now().Add(-time.Minute)
	at := func(d time.Duration) adminapi.Time { return adminapi.TimeOf(saved.Add(d)) }
	program := adminapi.UpstreamSpec{Transport: record.TransportStdio}
	starting := adminapi.UpstreamHealth{Starting: at(5 * time.Second), Said: "fetching"}
	again := adminapi.UpstreamHealth{Starting: at(5 * time.Second), Failing: true, Reason: "exit status 1"}
	for what, c := range map[string]struct {
		catalogue *adminapi.Catalogue
		health    []adminapi.UpstreamHealth
		says      string // "": there is no answer yet
	}{
		"nobody has asked it":                {nil, nil, ""},
		"it was listed before":               {&adminapi.Catalogue{Tools: 3, Upstream: 6}, nil, ""},
		"it was listed":                      {&adminapi.Catalogue{Tools: 3, Prompts: 1, Upstream: 7}, nil, "x responded: 3 tools, 1 prompt"},
		"somebody has hidden some of it":     {&adminapi.Catalogue{Tools: 3, HiddenTools: 2, Upstream: 7}, nil, "x responded: 3 tools, 2 hidden tools"},
		"another process of it is started":   {&adminapi.Catalogue{Tools: 3, Upstream: 7}, []adminapi.UpstreamHealth{starting}, "x responded: 3 tools"},
		"one list of it failed":              {&adminapi.Catalogue{Tools: 3, Upstream: 7, Partial: true, Error: "prompts/list fails; its other lists work"}, nil, "x responded: 3 tools; but prompts/list"},
		"it installs itself":                 {&adminapi.Catalogue{Upstream: 7, Error: "it is still starting", Failed: at(30 * time.Second)}, []adminapi.UpstreamHealth{starting}, ""},
		"the program before it failed":       {&adminapi.Catalogue{Upstream: 7, Error: "exit status 1", Failed: at(0)}, []adminapi.UpstreamHealth{again}, ""},
		"it failed and is started once more": {&adminapi.Catalogue{Upstream: 7, Error: "it ended", Failed: at(4 * time.Second)}, []adminapi.UpstreamHealth{again}, "x is not responding yet: exit status 1"},
	} {
		u := adminapi.Upstream{Alias: "x", UpstreamSpec: program, Revision: 7, Updated: at(0), Catalogue: c.catalogue, Health: c.health}
		said, found := describeListing(u, 7)
		if found != (c.says != "") || !strings.HasPrefix(said, c.says) {
			t.Errorf("%s: %v, %q", what, found, said)
		}
	}
}
