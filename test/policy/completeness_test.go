package policy

import (
	"cmp"
	"encoding/json"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// exemptions gives the reason for each feature of the product that no plan has.
var exemptions = map[string]string{
	"Field Created":          "the state machine sets it",
	"Field Updated":          "the state machine sets it",
	"Field Revision":         "the state machine sets it",
	"Field Origin":           "it names a registry entry, and no call reads it",
	"Field SealedURLs":       "the node derives it from the URLs; test/cluster calls such an upstream",
	"Field OpenAPI":          "only API clients read it",
	"Field Plain":            "it only permits a URL, and all sites have loopback addresses",
	"Field SecretRef":        "it sends a fixed header, as the generated Credential does",
	"Field HeaderCredential": "see SecretRef",
	"Field ServerName":       "the sites have no TLS, whose handshake ends before a request is written",
	"Field ServerCA":         "see ServerName",
	"Field ClientCredential": "see ServerName",
	"Field Package":          "it selects the program of a stdio server, as the generated Command does",
	"Field Locks":            "a trial sets it, and no call reads it",
	"Field RequireSandbox":   "a simulated process has no sandbox",
	"Field NodeHome":         "it selects a directory, and a simulated process has no home",
	"Field Downloads":        "only the portal reads it; test/cluster downloads under each rule",
	"Field HadSharedKey":     "the node sets it, and only the portal reads it",
}

func TestEveryFeatureIsGeneratedOrExempt(t *testing.T) {
	generated, features := generatedFeatures(t), productFeatures(t)
	for _, feature := range features {
		switch exempt := exemptions[feature] != ""; {
		case !generated[feature] && !exempt:
			t.Errorf("no default plan has %s: add it to a table, or to exemptions with a reason", feature)
		case generated[feature] && exempt:
			t.Errorf("%s is generated: remove its exemption", feature)
		}
	}
	for _, feature := range slices.Concat(slices.Collect(maps.Keys(exemptions)), slices.Collect(maps.Keys(generated))) {
		if !slices.Contains(features, feature) {
			t.Errorf("package record has no %s: remove it from the model, or update productFeatures", feature)
		}
	}
}

// productFeatures lists the transports, session modes, guardrail actions and upstream fields. It reads the
// source of package record, because reflection cannot list constants.
func productFeatures(t *testing.T) (features []string) {
	constant := regexp.MustCompile(`(?m)^(?:\t|const )(Transport|Mode|Action)[A-Z]\w*[ \w]* = "(.*?)"`)
	files, _ := filepath.Glob(clustertest.RepoFile("fsm/record/*.go"))
	for _, file := range files {
		for _, match := range constant.FindAllStringSubmatch(clustertest.ReadRepoFile(t, "fsm/record/"+filepath.Base(file)), -1) {
			features = append(features, match[1]+" "+match[2])
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[record.Upstream]()) {
		features = append(features, "Field "+field.Name)
	}
	return features
}

// generatedFeatures returns the features in the requests that the default plans send to the admin API.
func generatedFeatures(t *testing.T) map[string]bool {
	found, renamed := map[string]bool{"Field Alias": true}, map[string]string{"Failover": "FailoverTimeout"}
	for _, seed := range seeds(0, defaultHistories) {
		s := &scenario{plan: generate(seed), alias: "alias"}
		s.addSites(firstSitePort)
		spec := s.upstreamSpec()
		for _, e := range s.events {
			if e.edit != nil {
				e.edit(s, &spec)
			}
			if e.name == upstreamRestarted {
				found["Field RestartRequests"] = true
			}
		}
		found["Transport "+spec.Transport], found["Mode "+spec.SessionMode] = true, true
		for _, field := range reflect.VisibleFields(reflect.TypeFor[upstreamSpec]()) {
			if !reflect.ValueOf(spec).FieldByIndex(field.Index).IsZero() {
				found["Field "+cmp.Or(renamed[field.Name], field.Name)] = true
			}
		}
		for _, g := range s.initialGuardrails() {
			var parsed struct{ Action string }
			if err := json.Unmarshal([]byte("{"+g.spec+"}"), &parsed); err != nil {
				t.Fatal(err)
			}
			found["Action "+parsed.Action] = true
		}
	}
	maps.DeleteFunc(found, func(feature string, _ bool) bool { return strings.HasSuffix(feature, " ") }) // a default
	return found
}
