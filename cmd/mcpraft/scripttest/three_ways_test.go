package scripttest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

var changesSeed = flag.Uint64("changes-seed", 1, "seed of TestEveryWayToChangeGivesTheSameResult")

// TestEveryWayToChangeGivesTheSameResult makes the same random changes to three clusters: with commands, with
// documents, and with the requests of the console. Each change must have the same verdict in all of them, and
// leave the same export and the same secrets.
func TestEveryWayToChangeGivesTheSameResult(t *testing.T) {
	t.Parallel()
	steps := 600
	if testing.Short() {
		steps = 80
	}
	ways := []*way{
		startWay(t, "the CLI", (*way).runCommand),
		startWay(t, "apply", (*way).applyDocuments),
		startWay(t, "the console", (*way).sendRequest),
	}
	changes := &changeSource{
		random:  rand.New(rand.NewPCG(*changesSeed, 0)),
		origins: []string{"http://" + startSampleServer(t), "http://" + startSampleServer(t)},
		headers: make(map[string][]adminapi.Header),
	}

	before := ways[0].export()
	rejected := 0
	for step := range steps {
		next := changes.next(before)
		what := fmt.Sprintf("-changes-seed %d, step %d: mcpraft %s", *changesSeed, step, strings.Join(next.command, " "))
		verdict, output := ways[0].change(ways[0], next)
		after := ways[0].export()
		if verdict == 0 {
			maps.Copy(changes.headers, next.headers)
		} else {
			rejected++
		}
		if verdict != 0 && after.String() != before.String() {
			t.Fatalf("%s\nwas rejected, but changed the export from\n%s\nto\n%s", what, before, after)
		}
		if next.unsafe && verdict == 0 {
			t.Fatalf("%s\nwas accepted", what)
		}
		for _, other := range ways[1:] {
			otherVerdict, otherOutput := other.change(other, next)
			if otherVerdict != verdict {
				t.Fatalf("%s\nthe CLI has the verdict %d: %s\n%s has the verdict %d: %s", what, verdict, output, other.name, otherVerdict, otherOutput)
			}
			if got := other.export(); got.String() != after.String() {
				t.Fatalf("%s\nthe CLI leaves\n%s\n%s leaves\n%s", what, after, other.name, got)
			}
		}
		before = after
		if next.headers == nil && step < steps-1 {
			continue
		}
		for _, w := range ways {
			if differing := w.differingSecrets(changes.headers); len(differing) > 0 {
				t.Fatalf("%s\n%s leaves other values in %q", what, w.name, differing)
			}
		}
	}
	if rejected < steps/10 || rejected > steps/2 {
		t.Errorf("%d of %d changes were rejected, so the test covers too little", rejected, steps)
	}
}

// A spec is the decoded spec of a document, or the body of a request.
type spec = map[string]any

// A configuration holds the specs of an export.
type configuration map[record.ObjectID]spec

// String returns one line per object, without the values that differ between clusters.
func (c configuration) String() string {
	var lines []string
	for id, fields := range c {
		fields = maps.Clone(fields)
		delete(fields, "expires")
		text, _ := json.Marshal(fields) // it was decoded from JSON
		lines = append(lines, fmt.Sprintf("%s %s", id, text))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// A way is a cluster of one node that is changed in one way only.
type way struct {
	t    *testing.T
	name string
	addr string
	dir  string

	// change returns the verdict, as the exit code of a command, and the output.
	change func(*way, *change) (verdict int, output string)
}

func startWay(t *testing.T, name string, change func(*way, *change) (int, string)) *way {
	file, addr := clitest.WriteNode(t, false)
	stop := startServer(t, file, sets("upstreams.allow_private=true")...)
	t.Cleanup(func() { stop() })
	w := &way{t: t, name: name, addr: addr, dir: t.TempDir(), change: change}
	if verdict, output := w.execute("token", "create", tokenName, "--role", "viewer"); verdict != 0 {
		t.Fatal(output)
	}
	return w
}

func (w *way) execute(args ...string) (verdict int, output string) {
	a, stdout, stderr := clitest.NewApp()
	args = slices.Concat([]string{"--addr", w.addr, "--token", clitest.Token}, args)
	verdict = rootcmd.Execute(w.t.Context(), a, args)
	return verdict, stdout.String() + stderr.String()
}

func (w *way) runCommand(c *change) (verdict int, output string) {
	return w.execute(c.command...)
}

// applyDocuments edits the export and applies it, as a team that has its configuration in files does.
func (w *way) applyDocuments(c *change) (verdict int, output string) {
	documents := w.export()
	c.edit(documents)
	for alias, headers := range c.headers {
		w.declareHeaders(documents, alias, headers)
	}
	var text bytes.Buffer
	for id, fields := range documents {
		document := spec{"kind": id.Kind, "spec": fields}
		if id.Name != "" {
			document["name"] = id.Name
		}
		text.WriteString("---\n")
		must(w.t, json.NewEncoder(&text).Encode(document))
	}
	file := filepath.Join(w.dir, "all.yaml")
	must(w.t, os.WriteFile(file, text.Bytes(), 0o600))
	return w.execute("apply", "-f", file, "--owner", "files", "--adopt", "--prune")
}

// declareHeaders gives an upstream a credential with these headers, or no credential if there are none.
func (w *way) declareHeaders(documents configuration, alias string, headers []adminapi.Header) {
	upstream := documents[upstreamID(alias)]
	id := headersID(alias)
	if len(headers) == 0 {
		delete(upstream, "credential")
		delete(documents, id)
		return
	}
	fields, secret := headersCredential(headers)
	file := filepath.Join(w.dir, id.Name)
	must(w.t, os.WriteFile(file, []byte(secret), 0o600))
	fields["value_file"] = file
	documents[id] = fields
	upstream["credential"] = id.Name
}

// headersCredential returns the spec and the secret of the credential that holds headers.
func headersCredential(headers []adminapi.Header) (fields spec, secret string) {
	var names, values []string
	for _, header := range headers {
		names = append(names, header.Name)
		values = append(values, header.Value)
	}
	return spec{"kind": record.CredentialHeader, "header": strings.Join(names, ",")}, strings.Join(values, "\n")
}

// verdicts has the kinds of errors that the changes can cause, by HTTP status.
var verdicts = map[int]fault.Kind{
	http.StatusBadRequest: fault.Invalid,
	http.StatusNotFound:   fault.NotFound,
	http.StatusConflict:   fault.Conflict,
}

func (w *way) sendRequest(c *change) (verdict int, output string) {
	status, body := w.send(c.method, c.path, c.body)
	if status/100 == 2 {
		return 0, string(body)
	}
	return cmp.Or(verdicts[status], fault.Internal).Exit(), string(body)
}

// send sends a request, which has no body if fields is nil.
func (w *way) send(method, path string, fields spec) (status int, body []byte) {
	var content bytes.Buffer
	if fields != nil {
		must(w.t, json.NewEncoder(&content).Encode(fields))
	}
	request, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+w.addr+path, &content)
	must(w.t, err)
	request.Header.Set("Authorization", "Bearer "+clitest.Token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(w.t, err)
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	must(w.t, err)
	return response.StatusCode, body
}

// query decodes the response to a request that must succeed.
func (w *way) query(result any, method, path string, fields spec) {
	status, body := w.send(method, path, fields)
	if status != http.StatusOK {
		w.t.Fatalf("%s %s: %d %s", method, path, status, body)
	}
	must(w.t, json.Unmarshal(body, result))
}

func (w *way) export() configuration {
	var export adminapi.Export
	w.query(&export, http.MethodGet, "/v1/export", nil)
	all := make(configuration)
	for _, document := range export.Documents {
		var fields spec
		decoder := json.NewDecoder(bytes.NewReader(document.Spec))
		decoder.UseNumber()
		must(w.t, decoder.Decode(&fields))
		all[record.ObjectID{Kind: document.Kind, Name: document.Name}] = fields
	}
	return all
}

// differingSecrets returns the credentials that lack the expected headers of their upstreams. No export has
// a secret, but a dry run compares it.
func (w *way) differingSecrets(expected map[string][]adminapi.Header) (names []string) {
	var documents []spec
	for alias, headers := range expected {
		if len(headers) > 0 {
			id := headersID(alias)
			fields, secret := headersCredential(headers)
			documents = append(documents, spec{"kind": id.Kind, "name": id.Name, "spec": fields, "secret": secret})
		}
	}
	if len(documents) == 0 {
		return nil
	}
	var plan adminapi.Plan
	w.query(&plan, http.MethodPost, "/v1/apply", spec{"documents": documents, "owner": "files", "adopt": true, "dry_run": true})
	for _, planned := range plan.Changes {
		if planned.Action != adminapi.PlanAdopt {
			names = append(names, planned.Name)
		}
	}
	return names
}
