package e2e

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const behaviorDir = "test/e2e/testdata/behavior"

// A behaviorStep is a command of script.txt with its options.
type behaviorStep struct {
	name, command string
	code          int
	unreleased    bool // the previous release does not run the step
	options       map[string]string
}

var (
	behaviorStepLine   = regexp.MustCompile(`^(\S+) +(\d+) +(.+)$`)
	behaviorOptionLine = regexp.MustCompile(`^ +(as|save|until|want|lacks|times|varies|ignore|node-cli)\b *(.*)$`)
	behaviorWord       = regexp.MustCompile(`'[^']*'|\S+`)

	// behaviorNoise matches the parts of a string that vary between runs.
	behaviorNoise = regexp.MustCompile(strings.Join([]string{
		`\d{4}-\d\d-\d\d(T[\d:.]+(Z|[-+][\d:]+)| [\d:]+ ([A-Z]+|[-+]\d+))`, // times, but not protocol versions
		`try again in [^.]+`,
		`127\.0\.0\.1:\d+`,
		`\b([0-9a-f]{16}){1,2}\b`, // random IDs and digests
		`\b(n1-|s-|revision )\d+`, // audit events and revisions
		`_[A-Z2-7]{26}\b`,         // secrets of tokens
	}, "|"))
)

func readBehaviorScript(t *testing.T) (steps []behaviorStep) {
	t.Helper()
	everywhere := map[string]string{} // the options before the first step
	options, used := everywhere, map[string]bool{}
	unreleased := false
	for line := range strings.SplitSeq(clustertest.ReadRepoFile(t, behaviorDir+"/script.txt"), "\n") {
		if m := behaviorOptionLine.FindStringSubmatch(line); m != nil {
			options[m[1]] = strings.TrimSpace(options[m[1]] + " " + m[2])
		} else if m := behaviorStepLine.FindStringSubmatch(line); m != nil && !used[m[1]] {
			code, _ := strconv.Atoi(m[2])
			options, used[m[1]] = maps.Clone(everywhere), true
			steps = append(steps, behaviorStep{m[1], m[3], code, unreleased, options})
		} else if line == "unreleased" {
			unreleased = true
		} else if line != "" && !strings.HasPrefix(line, "#") {
			t.Fatalf("script.txt: invalid line %q: must be an option, a step with a unique name, or unreleased", line)
		}
	}
	return steps
}

// A behaviorResult has the "code" of a step, its "out", and its "err" if the CLI has reported an error.
// With the option times, it also has the "codes" of all runs.
type behaviorResult = map[string]any

// A behaviorRun runs steps at one node.
type behaviorRun struct {
	*clustertest.Cluster
	cli       string
	idJAG     func() string // signs a new ID-JAG for each use, because a recovery revokes earlier ID-JAGs
	variables map[string]string
}

// runBehaviorScript runs the steps at a new node, and returns their results by name.
func runBehaviorScript(t *testing.T, steps []behaviorStep, node, cli string) map[string]behaviorResult {
	t.Helper()
	c := clustertest.New(t, "e2e", 1)
	if err := os.CopyFS(c.Dir, os.DirFS(clustertest.RepoFile(behaviorDir, "files"))); err != nil {
		t.Fatal(err)
	}
	api := httptest.NewServer(http.HandlerFunc(echoRESTRequest))
	defer api.Close()
	c.WriteCommands("local: " + programFor(t, fakes.StartCounted(t).URL+"/mcp"))
	c.Settings = append(c.Settings, "mcp.approval_hold=100ms", "upstreams.sandbox.default=off")
	secret := trustCorp(c)
	c.Settings = append(c.Settings, "auth.issuers.corp.admin_audience=admin")
	mirror := httptest.NewServer(http.HandlerFunc(serveMirror))
	defer mirror.Close()
	idp, gateway, shared := fakes.StartProvider(t, time.Hour), "http://"+c.Nodes[0].MCP, rand.Text()+rand.Text()
	c.WriteFile("secret.txt", shared)
	c.Nodes[0].Program = node
	c.StartAll()
	defer c.KillAll()
	member := c.Member("n1", "has the command", func(m adminapi.Member) bool { return len(m.Commands) > 0 })
	c.AwaitClusterVersion(member.Supports)

	job := func(team string) string {
		return idp.SignAs("JWT", jwt.MapClaims{"iss": idp.URL, "aud": "mcp", "sub": "job", "team": team, "exp": time.Now().Add(time.Hour).Unix()})
	}
	idJAG := func() string {
		return idp.SignAs(oauthtest.IDJAGType, jwt.MapClaims{
			"iss": idp.URL, "aud": gateway, "sub": "ida", "client_id": "agent", "jti": rand.Text(),
			"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		})
	}
	run := behaviorRun{c, cli, idJAG, map[string]string{
		"MCP": fakes.StartCounted(t).URL + "/mcp", "API": api.URL, "MIRROR": mirror.URL, "IDP": idp.URL,
		"GATEWAY": gateway, "DIR": c.Dir, "SECRET": shared,
		"ANN":          corpToken(t, secret, "ann", "mcp", time.Hour),
		"EVE":          corpToken(t, secret, "eve", "mcp", time.Hour),
		"EVE_ADMIN":    corpToken(t, secret, "eve", "admin", time.Hour),
		"EXPIRED":      corpToken(t, secret, "otto", "mcp", -time.Hour),
		"PLATFORM_JOB": job("platform"),
		"OTHER_JOB":    job("other"),
	}}
	results := map[string]behaviorResult{}
	for _, s := range steps {
		var result behaviorResult
		until := regexp.MustCompile(s.options["until"])
		clustertest.Eventually(t, fmt.Sprintf("step %s returns %s (node %s, CLI %s)", s.name, until, node, cli), func() bool {
			result = run.repeat(s)
			return until.MatchString(encodeBehavior(result))
		})
		run.normalize(s, "", result)
		results[s.name] = result
	}
	return results
}

// echoRESTRequest is a REST API that responds with the request, so that results show what a node has sent.
func echoRESTRequest(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if strings.HasSuffix(r.URL.Path, "/missing") {
		w.WriteHeader(http.StatusNotFound)
	}
	fmt.Fprintf(w, "%s %s key=%s body=%s", r.Method, r.RequestURI, r.Header.Get("X-Key"), body)
}

func (r behaviorRun) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if name == "ID_JAG" {
			return r.idJAG()
		}
		if r.variables[name] == "" {
			r.T.Fatalf("no step has saved $%s", name)
		}
		return r.variables[name]
	})
}

// repeat runs a step as often as its option times requires, and returns the last result.
func (r behaviorRun) repeat(s behaviorStep) (result behaviorResult) {
	text, ok := s.options["times"]
	if !ok {
		return r.step(s)
	}
	times, err := strconv.Atoi(text)
	if err != nil || times < 1 {
		r.T.Fatalf("step %s: invalid option times: must be a positive number", s.name)
	}
	var codes []any
	for range times {
		result = r.step(s)
		codes = append(codes, result["code"])
	}
	result["codes"] = codes
	return result
}

func (r behaviorRun) step(s behaviorStep) behaviorResult {
	var args []string
	for _, word := range behaviorWord.FindAllString(r.expand(s.command), -1) {
		args = append(args, strings.Trim(word, "'"))
	}
	node, token := r.Nodes[0], r.Token
	if as, ok := s.options["as"]; ok {
		token = r.expand(as)
	}
	switch args[0] {
	case "GET":
		response, err := goclient.BearerClient(token).Get("http://" + node.Admin + args[1])
		if err != nil {
			r.T.Fatal(err)
		}
		return behaviorResult{"code": response.StatusCode, "out": decodeBehavior(goclient.ReadBody(r.T, response))}
	case "HTTP":
		status, body := sendHTTP(r.T, args[1], "http://"+node.MCP+args[2], token, strings.Join(args[3:], "&"))
		return behaviorResult{"code": status, "out": decodeBehavior(body)}
	case "STOP":
		node.Stop()
		return behaviorResult{"code": 0}
	case "START":
		r.Settings = append(r.Settings, args[1:]...)
		r.StartAll()
		return behaviorResult{"code": 0}
	case "FILES":
		var files []string
		for _, pattern := range args[1:] {
			matches, err := fs.Glob(os.DirFS(r.Dir), pattern)
			if err != nil {
				r.T.Fatal(err)
			}
			files = append(files, matches...)
		}
		return behaviorResult{"code": 0, "out": strings.Join(files, " ")}
	case "MCP":
		client := &goclient.Raw{Path: args[2], Token: token, Era: args[1]}
		if client.Era != goclient.ModernEra {
			client.Initialize(r.T, node.MCP)
		}
		response := client.Must(r.T, node.MCP, args[3], decodeBehavior(args[4]).(goclient.Object))
		return behaviorResult{"code": response.HTTP, "out": decodeBehavior(string(response.Body))}
	}
	program := r.cli
	if _, ok := s.options["node-cli"]; ok {
		program = node.Program
	}
	var stdout, stderr strings.Builder
	flags := []string{"--addr", node.Admin, "--token", token, "--timeout", clustertest.Timeout.String(), "-o", "json"}
	cmd := exec.CommandContext(r.T.Context(), program, append(flags, args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.Dir, &stdout, &stderr
	cmd.Env = append(clustertest.Environment(r.Dir), "MCPRAFT_MCP_ADDR=http://"+node.MCP)
	if err := cmd.Run(); cmd.ProcessState == nil {
		r.T.Fatal(err)
	}
	result := behaviorResult{"code": cmd.ProcessState.ExitCode(), "out": decodeBehavior(stdout.String())}
	if _, object, ok := strings.Cut("\n"+stderr.String(), "\n{"); ok { // the other lines are for people
		result["err"] = decodeBehavior("{" + object)
	}
	return result
}

// normalize saves the variable of a step, and replaces the parts of value that vary between runs.
func (r behaviorRun) normalize(s behaviorStep, at string, value any) any {
	if name, from, ok := strings.Cut(s.options["save"], " "); ok && from == at {
		r.variables[name] = fmt.Sprint(value)
	}
	for suffix := range strings.FieldsSeq(s.options["varies"]) {
		if strings.HasSuffix(at, "/"+suffix) {
			return fmt.Sprintf("(a %T)", value)
		}
	}
	switch value := value.(type) {
	case map[string]any:
		for name := range strings.FieldsSeq(s.options["ignore"]) {
			delete(value, name)
		}
		for name := range value {
			value[name] = r.normalize(s, at+"/"+name, value[name])
		}
	case []any:
		for i := range value {
			value[i] = r.normalize(s, fmt.Sprint(at, "/", i), value[i])
		}
	case string:
		return behaviorNoise.ReplaceAllString(strings.ReplaceAll(value, r.Dir, "DIR"), "*")
	}
	return value
}

// decodeBehavior returns the JSON value of text, or text itself if it is not JSON.
func decodeBehavior(text string) (value any) {
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	return value
}

func encodeBehavior(value any) string {
	text, _ := json.Marshal(value) // it was decoded from JSON
	return string(text)
}
