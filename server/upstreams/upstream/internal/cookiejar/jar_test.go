package cookiejar

import "testing"

const (
	goldenOrigin = "https://up.example\tlocalhost:8000"
	goldenJar    = "1\thttps://up.example\tlocalhost:8000\n" +
		"1700000000000000000\t0\t/mcp\troute\tb\n" +
		"1700000000000000001\t1\t/\tdeleted\t\n"
)

func TestJarEncoding(t *testing.T) {
	var j Jar
	j.Merge(goldenOrigin, []byte("2"+goldenJar[1:]))
	if len(j.cookies) > 0 {
		t.Errorf("an unknown version was read as %v", j.cookies)
	}
	j.Merge(goldenOrigin, []byte(goldenJar))
	if got, _ := j.Encode(goldenOrigin); string(got) != goldenJar {
		t.Errorf("the encoding is %q, want %q", got, goldenJar)
	}
}

func FuzzJarEncoding(f *testing.F) {
	f.Add([]byte(goldenJar))
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second Jar
		first.Merge(goldenOrigin, data)
		want, _ := first.Encode(goldenOrigin)
		second.Merge(goldenOrigin, want)
		if got, _ := second.Encode(goldenOrigin); string(got) != string(want) || len(first.cookies) > maxCookies {
			t.Errorf("%q was read back as %q", want, got)
		}
	})
}
