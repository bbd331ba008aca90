package workload

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// TenantsAlias is the stdio upstream at which one user's process uses up a resource.
const TenantsAlias = "tenants"

// tenantTimeout limits each step of a tenant. A call that takes longer has failed.
const tenantTimeout = 20 * time.Second

// RegisterTenants registers TenantsAlias with the default settings.
func RegisterTenants(ctx context.Context, l *cluster.Cluster) error {
	return register(ctx, l, TenantsAlias, adminapi.UpstreamSpec{Transport: "stdio", Command: cluster.NotesCommand})
}

// A Tenant is a user who calls one upstream through one node, and never abandons a call early.
// It is not safe for concurrent use.
type Tenant struct {
	client  Client
	node    string
	session string
}

// NewTenant returns a user of TenantsAlias, whose name starts with role. The first call creates
// the user's token. The caller must call [Tenant.Leave].
func NewTenant(s *Setup, role, node string) *Tenant {
	name := role + "-" + strings.ToLower(rand.Text()[:10])
	return &Tenant{client: Client{Setup: s, name: name, subject: name, workload: role, server: TenantsAlias}, node: node}
}

// Name returns the name of the user and of the user's token.
func (t *Tenant) Name() string { return t.client.subject }

// id returns the ID by which an administrator selects the user.
func (t *Tenant) id() string { return record.TokenIssuer + "#" + t.Name() }

// AddNote appends a note to the file in the user's home, and returns all notes in that file.
func (t *Tenant) AddNote(ctx context.Context) ([]string, error) {
	text, err := t.call(ctx, arguments{Key: t.nextKey()}, new(history.Operation))
	return strings.Fields(text), err
}

// FillHome makes the user's process fill a disk of the given size. It returns the process ID.
func (t *Tenant) FillHome(ctx context.Context, diskSize int64) (int, error) {
	return t.startLeak(ctx, arguments{LeakBytes: diskSize})
}

// LeakThreads makes the user's process leak count threads. It returns the process ID.
func (t *Tenant) LeakThreads(ctx context.Context, count int64) (int, error) {
	return t.startLeak(ctx, arguments{LeakThreads: count})
}

func (t *Tenant) startLeak(ctx context.Context, a arguments) (int, error) {
	text, err := t.call(ctx, a, new(history.Operation))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}

func (t *Tenant) nextKey() string { return t.Name() + "/" + t.client.value() }

// call calls the tool mark, and returns the text of its result.
func (t *Tenant) call(ctx context.Context, a arguments, o *history.Operation) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, tenantTimeout)
	defer cancel()
	if err := t.connect(ctx, o); err != nil {
		return "", err
	}
	m, _, err := t.client.exchange(ctx, t.packet(toolCall(a)), o)
	if err != nil {
		return "", err
	}
	if err := m.fault(); err != nil {
		return "", err
	}
	if m.Result.IsError {
		return "", fault.New(fault.OutcomeUnknown, "the tool failed: %s", m.text())
	}
	return m.text(), nil
}

// connect creates the user's token and session, unless they exist.
func (t *Tenant) connect(ctx context.Context, o *history.Operation) error {
	if t.client.token == "" {
		token, err := newToken(ctx, t.client.Cluster, t.Name())
		if err != nil {
			return err
		}
		t.client.token = token
	}
	if t.session != "" {
		return nil
	}
	m, header, err := t.client.exchange(ctx, t.packet(initialize), o)
	if err != nil {
		return err
	}
	if err := m.fault(); err != nil {
		return err
	}
	t.session = header.Get("Mcp-Session-Id")
	_, _, err = t.client.exchange(ctx, t.packet(initialized), o)
	return err
}

func (t *Tenant) packet(body string) packet {
	return packet{method: http.MethodPost, node: t.node, session: t.session, token: t.client.token, body: body}
}

func (t *Tenant) admin() *adminapi.Client { return t.client.Cluster.Node(t.node).Client() }

// Home returns the user's home, as mcpraft upstreams files lists it.
func (t *Tenant) Home(ctx context.Context) (adminapi.Files, error) {
	page, _, err := t.admin().Files(ctx, &adminapi.FilesRequest{Alias: TenantsAlias, User: t.id()})
	if err != nil {
		return adminapi.Files{}, fmt.Errorf("cannot list the files of %s: %w", t.Name(), err)
	}
	if len(page.Items) != 1 {
		return adminapi.Files{}, fmt.Errorf("%s has %d homes, want 1", t.Name(), len(page.Items))
	}
	return page.Items[0], nil
}

// Discard deletes the user's home, as mcpraft upstreams files --discard does.
func (t *Tenant) Discard(ctx context.Context) error {
	request := &adminapi.MoveFilesRequest{Alias: TenantsAlias, User: t.id(), Discard: true}
	if _, _, err := t.admin().MoveFiles(ctx, request); err != nil {
		return fmt.Errorf("cannot discard the files of %s: %w", t.Name(), err)
	}
	return nil
}

// Leave discards the user's home, which would prevent the removal of its node, and revokes the
// user's token, which stops the user's process.
func (t *Tenant) Leave(ctx context.Context) error {
	if t.client.token == "" {
		return nil
	}
	if err := t.Discard(ctx); err != nil {
		return err
	}
	if _, _, err := t.admin().RevokeToken(ctx, &adminapi.RevokeTokenRequest{Name: t.Name()}); err != nil {
		return fmt.Errorf("cannot revoke the token of %s: %w", t.Name(), err)
	}
	return nil
}
