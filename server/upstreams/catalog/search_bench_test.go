package catalog_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const depth = 5 // of the results that are looked at

// A listed tool is a line of tools.jsonl.
type listed struct {
	Server, Name string
	raw          []byte
}

// A query is a line of any other file.
type query struct {
	Query string   // as a person puts it
	Asked string   // as a model puts it that was told to use English key words
	Right []string // SERVER/TOOL of all tools that would do; none: there is none
}

// BenchmarkSearch takes its texts, which are not ours to keep here, from the folder that
// MCPRAFT_SEARCH_DATA names: how often a right tool is found among the first 5, and how
// long it takes among 10,000 tools. `bench search` runs it.
func BenchmarkSearch(b *testing.B) {
	folder := os.Getenv("MCPRAFT_SEARCH_DATA")
	if folder == "" {
		b.Skip("MCPRAFT_SEARCH_DATA does not name a folder with tools.jsonl and files of queries")
	}
	tools := readLines[listed](b, filepath.Join(folder, "tools.jsonl"), func(t *listed, text []byte) { t.raw = text })
	files, err := filepath.Glob(filepath.Join(folder, "*.jsonl"))
	if err != nil {
		b.Fatal(err)
	}
	view := viewOf(tools)
	var all []query
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".jsonl")
		if name == "tools" {
			continue
		}
		queries := readLines[query](b, file, nil)
		b.Run("recall/"+name+"/person", func(b *testing.B) { measureRecall(b, view, queries, func(q query) string { return q.Query }) })
		b.Run("recall/"+name+"/model", func(b *testing.B) { measureRecall(b, view, queries, func(q query) string { return q.Asked }) })
		all = append(all, queries...)
	}
	many := repeated(tools, 100, 100)
	b.Run("build", func(b *testing.B) {
		report(b, fastest(func() { viewOf(many) })/float64(len(many)), "µs/tool")
	})
	b.Run("time", func(b *testing.B) { measureTime(b, viewOf(many), all) })
}

func readLines[T any](b *testing.B, file string, also func(*T, []byte)) (all []T) {
	data, err := os.ReadFile(file)
	if err != nil {
		b.Fatal(err)
	}
	for text := range bytes.Lines(data) {
		var v T
		if err := json.Unmarshal(text, &v); err != nil {
			b.Fatalf("%s, line %d: %v", file, len(all)+1, err)
		}
		if also != nil {
			also(&v, text)
		}
		all = append(all, v)
	}
	return all
}

func viewOf(tools []listed) *catalog.View {
	items := make(map[string][]record.ListItem)
	for _, t := range tools {
		items[t.Server] = append(items[t.Server], record.ListItem{Kind: catalog.Tool, Name: t.Name, Raw: t.raw})
	}
	var list []*catalog.Slice
	for alias, tools := range items {
		list = append(list, catalog.NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}}, tools))
	}
	return catalog.NewView(list...)
}

// repeated are these tools again and again, under other names.
func repeated(tools []listed, servers, each int) []listed {
	var many []listed
	for i := range servers * each {
		t := tools[i%len(tools)]
		t.Server, t.Name = fmt.Sprintf("server-%d", i/each), fmt.Sprintf("%s_%d", t.Name, i)
		many = append(many, t)
	}
	return many
}

func measureRecall(b *testing.B, view *catalog.View, queries []query, text func(query) string) {
	found, n := 0, 0
	for _, q := range queries {
		if len(q.Right) == 0 {
			continue
		}
		n++
		if slices.ContainsFunc(view.Search(text(q), depth).Tools, func(i *catalog.Item) bool { return slices.Contains(q.Right, i.Alias+"/"+i.Name) }) {
			found++
		}
	}
	report(b, float64(found)/float64(max(n, 1)), "recall@5")
}

// report leaves out how long the benchmark itself took.
func report(b *testing.B, figure float64, unit string) {
	b.ReportMetric(figure, unit)
	b.ReportMetric(0, "ns/op")
}

// fastest is that of 9 runs in µs: other work on the machine is not what is measured.
func fastest(run func()) float64 {
	least := time.Duration(math.MaxInt64)
	for range 9 {
		began := time.Now()
		run()
		least = min(least, time.Since(began))
	}
	return float64(least.Nanoseconds()) / 1000
}

func measureTime(b *testing.B, view *catalog.View, queries []query) {
	var times []float64
	for _, q := range queries {
		times = append(times, fastest(func() { view.Search(q.Asked, depth) }))
	}
	slices.Sort(times)
	report(b, times[len(times)/2], "p50-µs")
	report(b, times[len(times)*99/100], "p99-µs")
}
