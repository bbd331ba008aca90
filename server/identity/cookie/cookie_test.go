package cookie

import (
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAValueReplacesAllPartsOfTheLastValue(t *testing.T) {
	jar, _ := cookiejar.New(nil) // never fails
	request := func() *http.Request {
		r := httptest.NewRequest(http.MethodGet, "https://gw.example/", nil)
		for _, c := range jar.Cookies(r.URL) {
			r.AddCookie(c)
		}
		return r
	}
	for _, size := range []int{10, maxParts * partBytes, 2 * partBytes, 4000, 0} {
		w, r, value := httptest.NewRecorder(), request(), strings.Repeat("v", size)
		fits := Set(w, r, &http.Cookie{Name: "session", Value: value, Path: "/"})
		for _, line := range w.Header().Values("Set-Cookie") {
			fits = fits && len(line) <= maxCookie
		}
		jar.SetCookies(r.URL, w.Result().Cookies())
		if got := Get(request(), "session"); !fits || got != value || Unpack(Pack(value)) != value {
			t.Errorf("%d bytes: got %d, fits: %v", size, len(got), fits)
		}
	}
	if Set(httptest.NewRecorder(), request(), &http.Cookie{Name: "session", Value: strings.Repeat("v", maxParts*partBytes+1)}) {
		t.Error("a value above the limit fits")
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(Pack(strings.Repeat("v", packFrom)))
	f.Fuzz(func(t *testing.T, text string) {
		if got := Unpack(text); len(got) > max(len(text), maxUnpacked) {
			t.Errorf("got %d bytes", len(got))
		}
	})
}
