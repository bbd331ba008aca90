package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// textReaders lists the functions that are allowed to inspect the text of an error, as FILE:FUNCTION, and the
// source of that text.
var textReaders = map[string]string{
	// The text of other programs.
	"cmd/mcpraft/internal/command/backup/bootstrap.go:install":               "the operating system, through Pebble",
	"cmd/mcpraft/internal/strictyaml/parse.go:syntaxError":                   "the YAML library",
	"internal/clientfile/json.go:parse":                                      "hujson",
	"internal/clientfile/toml.go:notTOML":                                    "the TOML library",
	"internal/net/awsauth/source.go:RetrieveWithCredContext":                 "minio",
	"internal/net/oauth/register.go:registrationError":                       "the OAuth library",
	"internal/text/savedfile/certificate.go:KeyPair":                         "crypto/tls",
	"raftnode/logstore/deadline.go:isAbsent":                                 "the contract of raft.StableStore",
	"raftnode/startcheck.go:currentTerm":                                     "the contract of raft.StableStore",
	"server/admin/internal/upstreams/tls.go:validKeyPair":                    "crypto/tls",
	"server/policy/condition/compile.go:compileError":                        "CEL",
	"server/upstreams/openapi/node.go:parseTree":                             "the OpenAPI library",
	"server/upstreams/upstream/agentcore.go:runtimeRejection":                "AgentCore",
	"server/upstreams/upstream/internal/httpclient/malformed.go:IsMalformed": "net/http",

	// Our text in formats that have nothing else.
	"cmd/mcpraft/internal/command/dev/dev.go:runDev":    "the output of a node's process",
	"server/adminapi/error.go:explainOlderRelease":      "released nodes",
	"server/admin/internal/sessions/session.go:hideID":  "a Raft outcome, from which it removes a secret",
	"server/upstreams/catalog/backoff.go:recordedDelay": "a stored listing",

	// Layout that shows every word, however the text is worded.
	"cmd/mcpraft/internal/cli/document.go:Refused":      "any error, in which it marks the paths from the details",
	"server/observability/auditstore/verify.go:advance": "any error, from which it removes a known file name",

	// Our own wording. Do not add to this group.
	"cmd/mcpraft/trial/client.go:reason":        "any error, which it shortens to count similar errors",
	"server/calls/dispatch/failure.go:message":  "an error that quotes a server",
	"server/operations/statedir/lead.go:report": "the hints of an apply",
}

// notErrors lists the functions in which such a field holds something else.
var notErrors = []string{
	"cmd/mcpraft/internal/command/access/audit_sinks.go:drawAuditSinks",
	"cmd/mcpraft/internal/command/mcp/tools_override.go:overrideRow",
	"cmd/mcpraft/internal/workspace/expand.go:report",
}

var (
	// textField matches an expression that holds a message, a hint or the text of a problem.
	textField = regexp.MustCompile(`\.(Message|Hint|NextStep|Error\(\)|Error)$|^(p|problem)\.Text$`)
	// inspector matches the functions of package strings that examine their first argument.
	inspector = regexp.MustCompile(`^strings\.(Contains|Count|Cut|EqualFold|Has|Index|LastIndex|Replace|Split|TrimPrefix|TrimSuffix)`)
	// matcher matches the methods of a regular expression.
	matcher = regexp.MustCompile(`\.(MatchString|Find\w*String\w*|ReplaceAll\w*String\w*)$`)
)

func TestNoCodeInspectsOurMessages(t *testing.T) {
	unused := maps.Clone(textReaders)
	for _, p := range packages(t) {
		if p.isTest() || p.name() == "internal/fault" { // which composes the messages
			continue
		}
		for _, name := range p.GoFiles {
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, declaration := range file.Decls {
				place := p.name() + "/" + name
				if function, ok := declaration.(*ast.FuncDecl); ok {
					place += ":" + function.Name.Name
				}
				for _, found := range inspections(declaration) {
					delete(unused, place)
					if textReaders[place] == "" && !slices.Contains(notErrors, place) {
						t.Errorf("%s, line %d, inspects the text of an error: give the error a fault.Reason, a fault.Step or a field, and read that",
							place, set.Position(found.Pos()).Line)
					}
				}
			}
		}
	}
	for _, place := range slices.Sorted(maps.Keys(unused)) {
		t.Errorf("%s inspects no text: remove it from textReaders", place)
	}
}

// inspections returns the expressions in a declaration whose result depends on the wording of an error.
func inspections(declaration ast.Node) []ast.Node {
	var found []ast.Node
	// The variables that hold such text.
	texts := make(map[string]bool)
	for node := range ast.Preorder(declaration) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && isErrorText(value, texts) {
					texts[name.Name] = true
				}
			}
		case *ast.BinaryExpr:
			compares := n.Op == token.EQL || n.Op == token.NEQ
			if compares && isErrorText(n.X, texts) && hasWords(n.Y) {
				found = append(found, n)
			}
		case *ast.CallExpr:
			if isInspection(n, texts) {
				found = append(found, n)
			}
		}
	}
	return found
}

func isInspection(call *ast.CallExpr, texts map[string]bool) bool {
	if len(call.Args) == 0 || !isErrorText(call.Args[0], texts) {
		return false
	}
	function := types.ExprString(call.Fun)
	if !inspector.MatchString(function) {
		return matcher.MatchString(function)
	}
	// Joining lines, or trimming the separator after an empty part, does not depend on the wording.
	needle := types.ExprString(call.Args[1])
	trimsSeparator := strings.HasPrefix(function, "strings.Trim") && (needle == `"; "` || needle == `": "`)
	return needle != `"\n"` && !trimsSeparator
}

func isErrorText(e ast.Expr, texts map[string]bool) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return texts[e.Name]
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (isErrorText(e.X, texts) || isErrorText(e.Y, texts))
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "strings.ToLower" {
			return isErrorText(e.Args[0], texts)
		}
	}
	text := types.ExprString(e)
	isOAuthCode := strings.HasSuffix(text, "challenge.Error")
	return textField.MatchString(text) && !isOAuthCode
}

func hasWords(e ast.Expr) bool {
	literal, ok := e.(*ast.BasicLit)
	return ok && literal.Kind == token.STRING && strings.ContainsFunc(literal.Value, unicode.IsLetter)
}

// scriptInspection matches JavaScript that applies a method of strings, or a regular expression, to the text of an error.
var scriptInspection = regexp.MustCompile(
	`(\b(message|original|next_step)|\.hint|\bp\.text)( \?\? ''\))?\??\.(includes|startsWith|endsWith|indexOf|match|matchAll|search|replace|replaceAll|split)\(` +
		`|\.(test|exec)\(([\w?]+\.)*(message|hint|original|next_step)\)`)

func TestTheConsoleInspectsNoMessages(t *testing.T) {
	web := os.DirFS("../../server/admin/console/web")
	err := fs.WalkDir(web, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !strings.HasSuffix(path, ".js") || strings.HasPrefix(path, "vendor/") {
			return nil
		}
		script, err := fs.ReadFile(web, path)
		if err != nil {
			return err
		}
		for _, found := range scriptInspection.FindAll(script, -1) {
			t.Errorf("%s inspects the text of an error with %q: read its code and its details", path, found)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
