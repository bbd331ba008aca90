package blob

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// pagedBucket serves the page that page returns for a continuation token, and ignores start-after.
func pagedBucket(t *testing.T, page func(token string) (names []string, next string)) *S3 {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		names, next := page(r.URL.Query().Get("continuation-token"))
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%v</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", next != "", next)
		for _, name := range names {
			fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", name)
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	_, o := strict(t)
	o.Endpoint, o.Prefix = server.URL, ""
	s, err := OpenS3(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAListingEndsAtEveryKindOfServer(t *testing.T) {
	for name, c := range map[string]struct {
		page func(string) ([]string, string)
		want string
		kind fault.Kind
	}{
		"ignores start-after": {func(string) ([]string, string) { return []string{"a", "b", "c"}, "" }, "c", 0},
		"has empty and overlapping pages": {func(token string) ([]string, string) {
			return map[string][]string{"": {"c"}, "2": {"c", "d"}}[token], map[string]string{"": "1", "1": "2"}[token]
		}, "c d", 0},
		"repeats a page": {func(string) ([]string, string) { return []string{"c"}, "1" }, "c", fault.Unsupported},
		"cycles without names": {func(token string) ([]string, string) {
			return nil, map[string]string{"": "1", "1": "2", "2": "1"}[token]
		}, "", fault.Unsupported},
		"invents tokens": {func(token string) ([]string, string) { return slices.Repeat([]string{"c"}, 1000), token + "1" }, "c", fault.Unsupported},
	} {
		var got []string
		var failed error
		for info, err := range pagedBucket(t, c.page).List(t.Context(), "", "b") {
			if failed = err; err == nil {
				got = append(got, info.Name)
			}
		}
		if strings.Join(got, " ") != c.want || fault.Of(failed) != c.kind {
			t.Errorf("a server that %s: got %v, %v", name, got, failed)
		}
	}
}

func TestAProfileWithOnlyARoleIsRejected(t *testing.T) {
	_, o := strict(t)
	noKeys(t)
	t.Setenv("AWS_CONFIG_FILE", saved(t, "[default]\nrole_arn = arn:aws:iam::1:role/backup\nsource_profile = base\n"))
	o.AccessKeyFile, o.SecretKeyFile = "", ""
	s, err := OpenS3(o)
	if err == nil {
		_, err = s.Stat(t.Context(), "a")
	}
	if fault.Of(err) != fault.Invalid || !strings.Contains(fault.As(err).Hint, "role_arn") {
		t.Errorf("got %v", err)
	}
}
