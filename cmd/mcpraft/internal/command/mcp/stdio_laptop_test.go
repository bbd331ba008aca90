package mcp

import (
	"net/url"
	"strings"
	"testing"
)

func TestTheShownCommandHasNoSecrets(t *testing.T) {
	const random = "q8Zr2LmX0vT7bNc4Yd1K"
	got, _ := url.QueryUnescape(shownCommand([]string{
		"npx", "-y", "@scope/server@1.2.3", "/srv/data", "--token", "hunter2", "--password=hunter2", "postgres://me:hunter2@db/shop",
		"-e", "API_KEY=hunter2", "--header", "Authorization: Bearer hunter2", random, "--x=" + random,
		"-p", "sesame", "-phunter2", "--key", "sesame", "--dsn", "root:hunter2@tcp(db:3306)/shop", "SG." + random, "X-Custom: " + random, "hunter2", "letmein",
	}, []string{"DB_PASSWORD=letmein", "PWD=/srv"}))
	if !strings.HasPrefix(got, "npx -y @scope/server@1.2.3 /srv/data --token") || strings.Contains(got, "hunter2") || strings.Contains(got, random) ||
		strings.Contains(got, "sesame") || strings.Contains(got, "letmein") {
		t.Errorf("got %s", got)
	}
}
