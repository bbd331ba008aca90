package docs

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

var (
	shellBlock = regexp.MustCompile("(?ms)^[ \t]*```(?:sh|bash|shell)\n(.*?)^[ \t]*```")

	// destructiveCommand matches a command that destroys data, keys or a member, also as the argument of
	// sudo, ssh, find or kubectl exec.
	destructiveCommand = regexp.MustCompile(`(^|[\s'"])(` + strings.Join([]string{
		`rm|mv|shred|truncate|dd|wipefs|mkfs\S*|-delete`,
		`(apt|apt-get|dnf|yum|dpkg) (.* )?((--)?(purge|remove)|-P)|rpm -e|apk del`,
		`kubectl (.* )?delete|helm (.* )?uninstall`,
		`mcpraft (.* )?(remove|demote|revoke|unregister|prune|erase|force-new-cluster|sign-out)`,
		`mcpraft (.* )?(token rotate|version raise|--revoke|--replace\S*)`,
	}, "|") + `)($|[\s'"])`)
)

// A guardChecker finds destructive commands that can run although an earlier command has failed. An
// interactive shell runs every pasted line, and set -e would close the reader's terminal, so only && and
// if count as guards.
type guardChecker struct {
	unguarded []string
	noclobber bool // set -C is in effect, so > overwrites nothing
}

func source(node syntax.Node) string {
	var text bytes.Buffer
	_ = syntax.NewPrinter(syntax.SingleLine(true)).Print(&text, node) // a buffer cannot fail
	return text.String()
}

// list checks consecutive statements. With exposed, an earlier failure does not stop the first statement.
func (c *guardChecker) list(statements []*syntax.Stmt, exposed bool) {
	for i, s := range statements {
		c.statement(s, exposed || i > 0)
	}
}

func (c *guardChecker) statement(s *syntax.Stmt, exposed bool) {
	destroys := slices.ContainsFunc(s.Redirs, func(r *syntax.Redirect) bool {
		overwrites := r.Op == syntax.RdrClob || !c.noclobber && (r.Op == syntax.RdrOut || r.Op == syntax.RdrAll)
		return overwrites && source(r.Word) != "/dev/null"
	})
	switch cmd := s.Cmd.(type) {
	case *syntax.BinaryCmd:
		c.statement(cmd.X, exposed)
		c.statement(cmd.Y, exposed || cmd.Op == syntax.OrStmt)
	case *syntax.Subshell:
		outer := c.noclobber
		c.list(cmd.Stmts, exposed)
		c.noclobber = outer
	case *syntax.Block:
		c.list(cmd.Stmts, exposed)
	case *syntax.ForClause:
		c.list(cmd.Do, exposed)
	case *syntax.WhileClause:
		c.list(cmd.Cond, exposed)
		c.list(cmd.Do, exposed)
	case *syntax.IfClause:
		for branch := cmd; branch != nil; branch = branch.Else {
			c.list(branch.Cond, exposed)
			c.list(branch.Then, exposed || branch != cmd)
		}
	case nil:
	default:
		text := source(cmd)
		c.noclobber = c.noclobber || text == "set -C"
		destroys = destroys || destructiveCommand.MatchString(text) && !strings.Contains(text, "--dry-run")
	}
	if destroys && exposed {
		c.unguarded = append(c.unguarded, source(s))
	}
}

func unguardedCommands(t *testing.T, script string) []string {
	t.Helper()
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		t.Errorf("cannot parse the block: %v\n%s", err, script)
		return nil
	}
	var c guardChecker
	c.list(file.Stmts, false)
	return c.unguarded
}

func TestOperationsBlocksGuardDestructiveCommands(t *testing.T) {
	blocks := 0
	for name, page := range readAll(t, ".md") {
		if path.Dir(name) != "docs/operations" {
			continue
		}
		for _, block := range shellBlock.FindAllStringSubmatch(page, -1) {
			blocks++
			for _, command := range unguardedCommands(t, block[1]) {
				t.Errorf("%s: %q runs even if an earlier command fails; chain the block with &&, or start a new block after a stated check", name, command)
			}
		}
	}
	if blocks == 0 {
		t.Error("found no shell block in docs/operations")
	}
}

func TestGuardCheckerFindsUnguardedCommands(t *testing.T) {
	for script, want := range map[string]int{
		"rm a":                                       0,
		"check &&\n  rm a && mv b c":                 0,
		"check\nrm a":                                1,
		"check; sudo rm a":                           1,
		"check || rm a":                              1,
		"first\nsecond && rm a":                      1,
		"rm a\nrm b":                                 1,
		"if check; then rm a; fi":                    0,
		"if check; then :; else rm a; fi":            1,
		"for n in a b; do check; rm $n; done":        1,
		"check && ls | while read n; do rm $n; done": 0,
		"check\nssh node 'rm a'":                     1,
		"check\nfind . -exec mv -t b {} +":           1,
		"check\ngenerate > key":                      1,
		"check\ngenerate >> log 2> /dev/null":        0,
		"check\n(set -C && generate > key)":          0,
		"(set -C)\ngenerate > key":                   1,
		"check\nkubectl -n mcp delete pvc a":         1,
		"check\nkubectl wait --for=delete pod a":     0,
		"check\nkubectl run a --rm":                  0,
		"check\napt-get purge mcpraft":               1,
		"check\nmcpraft cluster remove a":            1,
		"check\nmcpraft keys rotate --revoke":        1,
		"check\nmcpraft backup prune --dry-run":      0,
	} {
		if got := unguardedCommands(t, script); len(got) != want {
			t.Errorf("found %q in %q, want %d commands", got, script, want)
		}
	}
}
