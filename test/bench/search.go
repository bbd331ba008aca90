package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
)

var (
	searchResult = regexp.MustCompile(`BenchmarkSearch/(\S+?)(?:-\d+)?\s+\d+((?:\s+[\d.]+ \S+)+)`)
	searchFigure = regexp.MustCompile(`([\d.]+) (\S+)`)
)

// benchSearch: how often a search finds a right tool, and how long each query takes among 10,000. The
// tools and the queries are in the folder that MCPRAFT_SEARCH_DATA names.
func benchSearch(ctx context.Context, _ options) error {
	cmd := exec.CommandContext(ctx, "go", "test", "./server/upstreams/catalog", "-run", "^$", "-bench", "^BenchmarkSearch$", "-benchtime", "1x")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	results := searchResult.FindAllSubmatch(out, -1)
	if len(results) == 0 {
		return fmt.Errorf("no figure in:\n%s", out)
	}
	for _, r := range results {
		for _, f := range searchFigure.FindAllSubmatch(r[2], -1) {
			figure, err := strconv.ParseFloat(string(f[1]), 64)
			if err != nil {
				return err
			}
			line{Bench: "search/" + string(r[1]), Ours: figure, Unit: string(f[2]), Conditions: "times among 10,000 tools of 100 servers, each query at the fastest of 9 runs; " + machine()}.print()
		}
	}
	return nil
}
