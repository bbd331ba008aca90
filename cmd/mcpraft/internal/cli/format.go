package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// DescribeMode describes how an access mode treats MCP requests.
func DescribeMode(mode string) string {
	switch mode {
	case record.AccessOpen.String():
		return "any valid token without roles has access to everything"
	case record.AccessObserve.String():
		return "requests that no role permits are allowed and recorded"
	case record.AccessEnforce.String():
		return "requests that no role permits are denied"
	}
	return "unknown to this CLI; check its version with mcpraft version"
}

// EnforceSteps returns the steps for moving safely from mode to enforce mode.
func EnforceSteps(mode string) string {
	switch mode {
	case record.AccessOpen.String():
		return "to enforce roles, run mcpraft auth mode observe, which denies nothing; then mcpraft auth review --would-deny; then mcpraft auth mode enforce"
	case record.AccessObserve.String():
		return "run mcpraft auth review --would-deny to see what would be denied after mcpraft auth mode enforce"
	}
	return ""
}

// TextIf returns word if on is true and "" otherwise, for sparse table columns.
func TextIf(on bool, word string) string {
	if on {
		return word
	}
	return ""
}

// YesNo formats a boolean as "yes" or "no".
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// FormatGiB formats a byte count in GiB.
func FormatGiB(n uint64) string { return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30)) }

// JSONString returns the string at path in a JSON object, or "" if it is missing or not a string.
func JSONString(object []byte, path ...string) string {
	s, _ := mcp.Text(mcp.Field(object, path...))
	return s
}

// JoinPairs formats m as key=value pairs on one line, sorted by key.
func JoinPairs(m map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, key+"="+m[key])
	}
	return strings.Join(list, " ")
}

// PlainText formats a JSON value as a user would type it, with strings unquoted.
func PlainText(value []byte) string {
	if s, ok := mcp.Text(value); ok && s != "" {
		return s
	}
	return string(value)
}

// NumberIf formats n, or returns "" if n is zero.
func NumberIf(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// FormatExpiry formats an expiration time for tables.
func FormatExpiry(t adminapi.Time) string {
	switch left := time.Until(t.Time()); {
	case t == 0:
		return "never"
	case left < 0:
		return "expired"
	case left < time.Hour:
		return "in " + FormatDuration(left.Round(time.Minute))
	case left < 48*time.Hour: // round, so that an 8h grant shows as 8h and not 7h
		return "in " + FormatDuration(left.Round(time.Hour))
	}
	return t.Time().Format(time.DateOnly)
}

// Plural formats n followed by noun, pluralized if needed.
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// FormatMillis formats an optional duration in milliseconds for tables.
func FormatMillis(ms *float64) string {
	switch {
	case ms == nil:
		return "-"
	case *ms < 10:
		return strconv.FormatFloat(*ms, 'f', 1, 64) + " ms"
	case *ms < 10_000:
		return strconv.FormatFloat(*ms, 'f', 0, 64) + " ms"
	default:
		return strconv.FormatFloat(*ms/1000, 'f', 0, 64) + " s"
	}
}

// FormatLag formats a replication lag, or returns "?" if it is unknown.
func FormatLag(n *uint64) string {
	if n == nil {
		return "?"
	}
	return strconv.FormatUint(*n, 10)
}

// Prefixed returns prefix+s, or "" if s is empty.
func Prefixed(prefix, s string) string {
	if s == "" {
		return ""
	}
	return prefix + s
}
