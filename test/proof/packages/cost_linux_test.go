package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

const (
	starts         = 7
	ticksPerSecond = 100 // USER_HZ
)

// tree returns a process and its descendants.
func tree(pid int) []int {
	pids := []int{pid}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, file := range files {
		text, _ := os.ReadFile(file) // the thread may have exited
		for word := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(word)
			pids = append(pids, tree(child)...)
		}
	}
	return pids
}

var anonymousMemory = regexp.MustCompile(`RssAnon:\s*(\d+) kB`)

// costOf returns the CPU seconds of a process tree, including its exited children, and its private MiB.
func costOf(t *testing.T, root int) (cpu, memory float64) {
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		check(t, err)
		return n
	}
	for _, pid := range tree(root) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		check(t, err)
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		check(t, err)
		for _, ticks := range strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))[11:15] { // utime to cstime
			cpu += number(ticks) / ticksPerSecond
		}
		memory += number(string(anonymousMemory.FindSubmatch(status)[1])) / 1024
	}
	return cpu, memory
}

// measure restarts the shared process of an upstream, and returns its cost after one call.
func (c *cluster) measure(alias string, of toolCall) (cpu, memory float64) {
	pid := func() int {
		if processes := c.show(alias).Processes; len(processes) > 0 {
			return processes[0].PID
		}
		return 0
	}
	before := pid()
	c.Run(0, "upstreams restart "+alias)
	clustertest.Eventually(c.T, "a new process", func() bool { return !slices.Contains([]int{0, before}, pid()) })
	c.call(alias+"__"+of.tool, of.arguments, of.want)
	return costOf(c.T, pid())
}

// TestCostOfAStart reports the figures of docs/benchmarks.md. The launchers run without a sandbox.
func TestCostOfAStart(t *testing.T) {
	compared := []struct {
		name, line string
		call       toolCall
	}{
		{"memory", "npx -y @modelcontextprotocol/server-memory@2026.8.31", toolCall{"read_graph", `{}`, "entities"}},
		{"everything", "npx -y @modelcontextprotocol/server-everything@2026.8.31", toolCall{"get-sum", `{"a": 20, "b": 22}`, "42"}},
		{"time", "uvx mcp-server-time@2026.10.19", toolCall{"get_current_time", `{"timezone": "Asia/Tokyo"}`, "+09:00"}},
	}
	var commands strings.Builder
	for _, s := range compared {
		words := strings.Fields(s.line)
		fmt.Fprintf(&commands, "    %s: {command: %s, args: ['%s'], env: [HOME=%s, SSL_CERT_FILE=%s, NODE_EXTRA_CA_CERTS=%[5]s], sandbox: {level: 'off'}}\n",
			s.name, words[0], strings.Join(words[1:], "', '"), t.TempDir(), machineCAs())
	}
	c := startCluster(t, "npm:@modelcontextprotocol/*,pypi:mcp-server-time", fmt.Sprintf("{allow_partial: true, read: [%s]}", runtimes(t)), commands.String())
	for _, s := range compared {
		aliases := []string{s.name + "-x", s.name}
		c.Run(0, "upstreams add "+aliases[0]+" --isolation shared --wait 5m --command "+s.name)
		c.Run(0, "upstreams add "+aliases[1]+" --isolation shared --wait 5m -- "+s.line)
		c.awaitInstalled(s.name)
		var samples [4][]float64 // CPU and memory of the launcher, and then of the package
		for range starts {
			for i, alias := range aliases {
				cpu, memory := c.measure(alias, s.call)
				samples[2*i], samples[2*i+1] = append(samples[2*i], cpu), append(samples[2*i+1], memory)
			}
		}
		var m [4]float64
		for i := range samples {
			slices.Sort(samples[i])
			m[i] = samples[i][starts/2]
		}
		t.Logf("%s: CPU %.2f s against %.2f s (%.2f), private memory %.0f MiB against %.0f MiB (%.2f); samples %.2f", s.line, m[2], m[0], m[2]/m[0], m[3], m[1], m[3]/m[1], samples)
	}
}
