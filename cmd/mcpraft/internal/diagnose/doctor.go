package diagnose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Level is the severity of a finding.
type Level string

const (
	LevelOK   Level = "ok"
	LevelWarn Level = "warn" // works now but will fail eventually
	LevelFail Level = "fail" // does not work
)

// A Finding is the result of one check.
type Finding struct {
	Level  Level  `json:"level"`
	Text   string `json:"text"`             // what was found
	Advice string `json:"advice,omitempty"` // what to do about it

	step fault.Step // names the action of Advice; may be empty
}

// An Section groups the findings for one part of a node.
type Section struct {
	Name     string    `json:"name"`
	Findings []Finding `json:"findings"`
}

// OK records a check that passed.
func (e *Section) OK(format string, args ...any) {
	e.Findings = append(e.Findings, Finding{Level: LevelOK, Text: fmt.Sprintf(format, args...)})
}

func (e *Section) warn(advice, format string, args ...any) {
	e.Findings = append(e.Findings, Finding{Level: LevelWarn, Text: fmt.Sprintf(format, args...), Advice: advice})
}

func (e *Section) fail(advice, format string, args ...any) {
	e.Findings = append(e.Findings, Finding{Level: LevelFail, Text: fmt.Sprintf(format, args...), Advice: advice})
}

// needs names the action that the latest finding advises.
func (e *Section) needs(step fault.Step) {
	e.Findings[len(e.Findings)-1].step = step
}

// access reports the cluster's access mode. It warns if the node's configuration says enforce and
// the cluster does not: the configuration only applies to a new cluster.
func (e *Section) access(mode string, configured record.AccessMode) {
	if configured == record.AccessEnforce && mode != configured.String() {
		e.warn(cli.EnforceSteps(mode), "access mode is %s, although access.mode is enforce: that setting only applies to a new cluster", mode)
		return
	}
	e.Findings = append(e.Findings, Finding{Level: LevelOK, Text: "access mode is " + mode + ": " + cli.DescribeMode(mode), Advice: cli.EnforceSteps(mode)})
}

// clientWarnings adds the warnings of adminapi.ClusterStatus.ClientWarnings.
func (e *Section) clientWarnings(warnings []string) {
	for _, warning := range warnings {
		text, advice, _ := strings.Cut(warning, "; ")
		e.Findings = append(e.Findings, Finding{Level: LevelWarn, Text: text, Advice: advice})
	}
}

// problems adds the node's list of problems. Those that degrade the cluster get the level worst.
func (e *Section) problems(s *adminapi.ClusterStatus, worst Level) {
	for _, p := range s.Attention {
		f := Finding{Level: LevelWarn, Text: p.Text, Advice: p.NextStep, step: fault.Step(p.Step)}
		if p.Level == adminapi.ProblemFail {
			f.Level = worst
		}
		e.Findings = append(e.Findings, f)
	}
}

// addErrors adds a failure for each problem in a configuration error, or one failure for any other
// error.
func (e *Section) addErrors(err error) {
	if mistakes, ok := errors.AsType[*config.Error](err); ok {
		for _, p := range mistakes.Problems {
			e.fail(p.Hint, "%s: %s", p.Origin, p.Message)
			e.needs(fault.StepConfigure)
		}
		return
	}
	f := fault.As(err)
	e.fail(f.Hint, "%s", err)
	e.needs(fault.StepOf(f))
}

// A Report is the complete result of doctor.
type Report []*Section

// Failed reports whether any check failed.
func (d Report) Failed() bool {
	for _, e := range d {
		for _, f := range e.Findings {
			if f.Level == LevelFail {
				return true
			}
		}
	}
	return false
}

// Draw prints the findings on p.
func (d Report) Draw(p *cli.Page) {
	colours := map[Level]cli.Color{LevelOK: cli.Green, LevelWarn: cli.Yellow, LevelFail: cli.Red}
	for _, e := range d {
		p.Line("%s", p.Paint(cli.Bold, e.Name))
		for _, f := range e.Findings {
			p.Line("  %s %s", p.Paint(colours[f.Level], fmt.Sprintf("%-4s", f.Level)), f.Text)
			if f.Advice != "" {
				p.Line("       %s", f.Advice)
			}
			p.MarkStep(f.step)
		}
	}
}

// Node runs all checks in order. It stops early if the configuration is invalid.
func Node(ctx context.Context, a *cli.App, flags nodeconf.ConfigFlags, files []string, offline bool) Report {
	first := &Section{Name: "configuration"}
	loaded, err := flags.Load(a, files...)
	if err != nil {
		first.addErrors(err)
		return Report{first}
	}
	c := &loaded.Config
	source := "defaults and environment only"
	if names := slices.Concat(flags.Files, files); len(names) > 0 {
		source = strings.Join(names, ", ")
	}
	first.OK("node %s of cluster %s (%s)", c.Node.Name, c.Cluster.Name, source)
	if c.Cluster.BootstrapExpect == 0 && len(c.Cluster.Join) == 0 {
		first.warn("set cluster.join, or cluster.bootstrap_expect on the nodes of a new cluster, or run mcpraft cluster add on a member", "the node has no cluster to join or form")
		first.needs(fault.StepConfigure)
	}

	data, running := checkDataDir(c.Node)
	report := Report{first, data, checkCertificates(loaded)}
	if !running {
		report = append(report, checkPorts(c))
	}
	report = append(report, Clock(), checkSandbox(ctx, a, loaded, slices.Concat(flags.Files, files), running && !offline))
	report = append(report, checkSignIn(ctx, a, c, offline, running)...)
	report = append(report, checkSCIM(ctx, a, c, running && !offline)...)
	if !offline {
		report = append(report, checkPeers(ctx, a, c))
		report = append(report, checkNode(ctx, a, c, running))
	}
	return report
}
