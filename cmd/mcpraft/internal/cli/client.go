package cli

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// WithClient runs f with a client for the cluster selected on the command line. It does not upgrade
// to a stream: a command sends only one or two requests, so the upgrade would dominate the cost.
func (a *App) WithClient(cmd *cobra.Command, f func(context.Context, *adminapi.Client) error) error {
	t, err := a.Target()
	if err != nil {
		return err
	}
	t.override, _ = cmd.Flags().GetBool("force") // false if cmd has no such flag
	t.named, t.trial = a.names.add, a.trialNotes()
	client, err := t.Client(a.Flags.Timeout, t.Addresses...)
	if err != nil {
		return err
	}
	defer client.Close()
	return t.Explain(f(cmd.Context(), client))
}

// Client returns an admin API client for addrs, using the token and certificates of t.
func (t Target) Client(timeout time.Duration, addrs ...string) (*adminapi.Client, error) {
	return t.ClientWith(t.CurrentToken, timeout, addrs...)
}

// ClientWith is like Client, but calls token for the token of each HTTP request.
func (t Target) ClientWith(token func() string, timeout time.Duration, addrs ...string) (*adminapi.Client, error) {
	config, err := t.TLS()
	if err != nil {
		return nil, err
	}
	if config != nil && t.fromInit != nil {
		config.VerifyConnection = t.fromInit.checkConnection
	}
	if t.nodeToken != "" && t.has(addrs) {
		t.Token, token = t.nodeToken, nil
	}
	return adminapi.New(adminapi.Config{
		Addrs: Map(addrs, t.URL), Token: t.Token, CurrentToken: token, TLS: config, Dial: t.Dial,
		Timeout: timeout, Override: t.override, Named: t.named, Trial: t.trial,
	})
}

// TLS returns a configuration that trusts only t's CA file, so that the token is never sent to a
// server with another certificate. Without a CA file it returns nil, which selects the system
// roots.
func (t Target) TLS() (*tls.Config, error) { return tlsConfigWithCA(x509.NewCertPool(), t.CAFile) }

// MCPTLS is like tls for the MCP port. It also trusts the system roots, because a load balancer may
// use a publicly trusted certificate.
func (t Target) MCPTLS() (*tls.Config, error) { return SystemRootsWith(t.CAFile) }

// SystemRootsWith returns a configuration that trusts the system roots and the certificates in
// caFile, if set.
func SystemRootsWith(caFile string) (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil { // no system roots
		roots = x509.NewCertPool()
	}
	return tlsConfigWithCA(roots, caFile)
}

// tlsConfigWithCA returns a configuration that trusts roots and the certificates in caFile. If
// caFile is empty it returns nil, which selects the system roots.
func tlsConfigWithCA(roots *x509.CertPool, caFile string) (*tls.Config, error) {
	if caFile == "" {
		return nil, nil
	}
	if err := savedfile.Trust(roots, caFile); err != nil {
		return nil, fault.New(fault.Invalid, "cannot load the CA certificates: %v", err)
	}
	return &tls.Config{RootCAs: roots}, nil
}

// scheme returns the URL scheme for addresses that lack one, such as those that nodes advertise.
// Nodes use TLS on all ports or on none, and the token must not be sent to a TLS cluster in
// cleartext.
func (t Target) scheme() string {
	scheme, _, given := strings.Cut(FirstNonEmpty(t.Addresses...), "://")
	switch {
	case given:
		return scheme
	case t.CAFile != "":
		return "https"
	default:
		return "http"
	}
}

// URL returns addr as a base URL, adding t's scheme if needed.
func (t Target) URL(addr string) string {
	addr = strings.TrimSuffix(strings.TrimSpace(addr), "/")
	if strings.Contains(addr, "://") {
		return addr
	}
	return t.scheme() + "://" + addr
}

// Explain adds a hint to err based on what only the CLI knows: where the address and token came
// from, and which flag corresponds to an API header.
func (t Target) Explain(err error) error {
	e, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return err
	}
	revision := e.Details["revision"]
	nobody := e.Kind == fault.Unreachable && e.Details["code"] == "" && e.Details["addr"] == "" // otherwise a node responded, about an upstream or another node
	switch {
	case e.Details["s3_code"] != "": // the destination rejected the node's request, so the caller's token is not the cause
	case revision != "" && (e.Kind == fault.Conflict || e.Kind == fault.Precondition) && (e.Hint == "" || e.Details["addr"] != ""): // a node's hint refers to HTTP headers
		e.Hint = "to update the current revision, add --if-revision " + revision
	case e.Kind == fault.NoLeader && e.Hint == "":
		e.Hint = "a majority of voters must be running and able to reach each other; check them with mcpraft status"
	case e.Kind == fault.Stale && e.Details["code"] == "" && e.Details["clock"] == "":
		e.Hint = "use --consistency any to accept stale data, or check the cluster with mcpraft status"
	case fault.StepOf(e) == fault.StepRepeatRequest:
		e.Hint = "check whether the change was applied before you retry"
	case nobody && t.Data != "" && t.Context == LaptopContext:
		e.Hint = "to start the node, run: mcpraft setup"
	case nobody && t.Data != "":
		e.Hint = fmt.Sprintf("run mcpraft dev --data %s to restart the cluster of context %q, or switch contexts with mcpraft context use", shell.Quote(t.Data), t.Context)
	case nobody && slices.Equal(t.Addresses, []string{DefaultAddr}):
		e.Hint = "start a local cluster with mcpraft dev, or select a cluster with --addr, MCPRAFT_ADDR or a context" + t.Ignored
	case e.Kind == fault.Unauthenticated && t.Token == "":
		e.Hint = "no token is configured for " + t.Addresses[0] + ": set MCPRAFT_TOKEN or run mcpraft login" + t.Ignored
	case e.Kind == fault.Unauthenticated && t.TokenFrom != "":
		e.Hint = "the token comes from " + t.TokenFrom + "; replace it with a valid token"
		if t.Context != "" {
			e.Hint += fmt.Sprintf(", or remove it to use the token of context %q", t.Context)
		}
	case e.Kind == fault.Unauthenticated && t.renewal != nil:
		e.Hint = fmt.Sprintf("the token comes from the sign-in of context %q; run: %s", t.Context, loginCommand(t.Context))
	case e.Kind == fault.Unauthenticated && t.Context != "":
		e.Hint = fmt.Sprintf("the token comes from context %q; save a valid token with %s", t.Context, loginCommand(t.Context))
	}
	return err
}

// loginCommand returns the command that logs in to the named context, which need not be current.
func loginCommand(name string) string { return "mcpraft login --context " + shell.Quote(name) }

// Reaches reports whether an address advertised by a node is usable from here. A loopback address
// works only on the node's machine.
func (t Target) Reaches(addr string) bool {
	return !IsLoopback(addr) || slices.ContainsFunc(t.Addresses, IsLoopback)
}

// IsLoopback reports whether addr, a host:port or URL, is a loopback address.
func IsLoopback(addr string) bool {
	if u, err := url.Parse(addr); err == nil && u.Host != "" {
		addr = u.Host
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// IdempotentWrite returns write options with a new Idempotency-Key. The client can then retry the
// write on another node after a connection failure, and the write is still applied only once.
func IdempotentWrite() adminapi.WriteOptions {
	return adminapi.WriteOptions{IdempotencyKey: rand.Text(), Expendable: true}
}

// ReadFlags are the flags of commands that read.
type ReadFlags struct {
	consistency  string
	minIndex     uint64
	timeline     string
	maxStaleness time.Duration
}

// Add registers the flags on cmd.
func (r *ReadFlags) Add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&r.consistency, "consistency", "", "read consistency: linearizable, bounded or any (default: linearizable for one record, bounded for a list)")
	f.Uint64Var(&r.minIndex, "min-index", 0, "wait until the node has applied this log `INDEX`, as printed by a write")
	f.StringVar(&r.timeline, "timeline", "", "`TIMELINE` of that index, as printed by the write; the read fails if the cluster has since been restored")
	DurationVar(f, &r.maxStaleness, "max-staleness", 0, "with bounded consistency, fail if the data is older than this")
	_ = cmd.RegisterFlagCompletionFunc("consistency",
		cobra.FixedCompletions([]string{"linearizable", "bounded", "any"}, cobra.ShellCompDirectiveNoFileComp))
}

// Options validates the flags and returns the read options that they select.
func (r *ReadFlags) Options(cmd *cobra.Command) (adminapi.ReadOptions, error) {
	consistency, err := adminapi.ParseConsistency(r.consistency)
	if err != nil {
		return adminapi.ReadOptions{}, UsageError(cmd, err)
	}
	if r.maxStaleness < 0 {
		return adminapi.ReadOptions{}, UsageError(cmd, fmt.Errorf("invalid --max-staleness %v: must not be negative", r.maxStaleness))
	}
	return adminapi.ReadOptions{
		Consistency:  consistency,
		MinIndex:     r.minIndex,
		Timeline:     r.timeline,
		MaxStaleness: adminapi.DurationOf(r.maxStaleness),
	}, nil
}

// PageFlags are the flags of commands that list.
type PageFlags struct {
	Limit uint64
	After string
}

// Add registers the flags on cmd. what names the value of --after in the help.
func (p *PageFlags) Add(cmd *cobra.Command, what string) {
	cmd.Flags().Uint64Var(&p.Limit, "limit", 0, fmt.Sprintf("maximum number of results, 1 to %d (default %d; all with -o csv)", adminapi.MaxListLimit, adminapi.DefaultListLimit))
	cmd.Flags().StringVar(&p.After, "after", "", "continue after this `"+what+"` from the previous page")
}

// ListPages returns the page that r requests. For CSV without --limit, it returns that page and all later
// pages. after and limit point into r.
func ListPages[R, T any](ctx context.Context, a *App, list func(context.Context, *R) (adminapi.Page[T], adminapi.Info, error), r *R, after *string, limit *uint64) (adminapi.Page[T], error) {
	whole := a.Flags.Output == FormatCSV && *limit == 0
	if whole {
		*limit = adminapi.MaxListLimit
	}
	all, _, err := list(ctx, r)
	for whole && err == nil && all.Next != "" {
		var page adminapi.Page[T]
		*after = all.Next
		page, _, err = list(ctx, r)
		all.Items, all.Next = append(all.Items, page.Items...), page.Next
		all.Silent = slices.Compact(slices.Sorted(slices.Values(append(all.Silent, page.Silent...))))
	}
	return all, err
}

// ShowPage is like Show for one page of a list. For tables and CSV, it also prints how to get the next
// page.
func (a *App) ShowPage(next string, value any, human func(*Page)) error {
	if err := a.Show(value, human); err != nil {
		return err
	}
	if next != "" && a.Flags.Output.HasTables() {
		a.Note("more results are available: add --after %s", shell.Quote(next))
	}
	return nil
}

// A Change is the common part of the result of a write.
type Change struct {
	Revision uint64        `json:"revision,omitempty"`
	Time     adminapi.Time `json:"time,omitzero"`
	Index    uint64        `json:"index"`
	Timeline string        `json:"timeline"`
	DryRun   bool          `json:"dry_run,omitempty"` // nothing was changed
}

// NewChange returns the result of a completed write.
func NewChange(r adminapi.Receipt, i adminapi.Info) Change {
	return Change{Revision: r.Revision, Time: r.Time, Index: i.Index, Timeline: i.Timeline}
}

// AddDryRun registers the --dry-run flag on cmd.
func AddDryRun(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "dry-run", false, "show what would happen without making changes")
}

// DryRunChange returns the result of a dry run. revision is the record's current revision and
// wanted is the required one (0 for any). i and err come from reading the record.
func DryRunChange(what string, revision, wanted uint64, i adminapi.Info, err error) (Change, error) {
	if err == nil && wanted != 0 && wanted != revision {
		err = fault.New(fault.Precondition, "%s has revision %d, not %d", what, revision, wanted).
			WithDetail("revision", strconv.FormatUint(revision, 10))
	}
	return Change{Revision: revision, Index: i.Index, Timeline: i.Timeline, DryRun: true}, err
}

// ParsePairs parses the "key=value" arguments of the named flag.
func ParsePairs(cmd *cobra.Command, flag string, args []string) (map[string]string, error) {
	if len(args) == 0 {
		return nil, nil
	}
	m := make(map[string]string, len(args))
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok || key == "" {
			return nil, UsageError(cmd, fmt.Errorf("invalid --%s %q: must be key=value", flag, arg))
		}
		if _, twice := m[key]; twice {
			return nil, UsageError(cmd, fmt.Errorf("invalid --%s: duplicate key %q", flag, key))
		}
		m[key] = value
	}
	return m, nil
}

// FormatAge formats the time since t for tables.
func FormatAge(t adminapi.Time) string {
	if t == 0 {
		return ""
	}
	return FormatDuration(time.Since(t.Time()))
}

// FormatDuration formats d in its largest unit for tables.
func FormatDuration(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(0, int(d.Seconds())))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	default:
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	}
}

// FormatTime formats t for the detail view of a record.
func FormatTime(t adminapi.Time) string {
	if t == 0 {
		return "never"
	}
	return t.Time().Format(time.RFC3339)
}
