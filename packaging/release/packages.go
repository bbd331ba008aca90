package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// packages builds deb, rpm and apk packages for each Linux architecture.
func (r *release) packages() error {
	nfpm, err := tool("nfpm")
	if err != nil {
		return err
	}
	version, prerelease := packageVersion(r.number())
	for _, p := range r.platforms {
		if p.os != "linux" {
			continue
		}
		f, err := r.packageContents(p)
		if err != nil {
			return err
		}
		dir := filepath.Join(r.work, p.String())
		if err := f.unpack(dir, r.time); err != nil {
			return err
		}
		env := []string{"ARCH=" + p.arch, "VERSION=" + version, "PRERELEASE=" + prerelease, "MAINTAINER=" + r.maintainer, fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()), "TZ=UTC"}
		for _, format := range []string{"deb", "rpm", "apk"} {
			if _, err := output(dir, env, nfpm, "package", "--config", "linux/nfpm.yaml", "--packager", format, "--target", r.out); err != nil {
				return err
			}
		}
	}
	return nil
}

var pseudoVersion = regexp.MustCompile(`(\d{14})-[0-9a-f]{12}$`)

// packageVersion splits a version into a form that all three package formats accept and that sorts
// a prerelease before its release.
func packageVersion(number string) (version, prerelease string) {
	version, prerelease, _ = strings.Cut(number, "-")
	if commit := pseudoVersion.FindStringSubmatch(prerelease); commit != nil {
		return version, "pre" + commit[1]
	}
	return version, strings.ReplaceAll(prerelease, ".", "")
}

func (r *release) packageContents(p platform) (files, error) {
	f, err := r.contents(p)
	if err != nil {
		return nil, err
	}
	about, err := r.mcpraft("version", "-o", "json")
	if err != nil {
		return nil, err
	}
	var binary struct {
		Supports int `json:"supports"`
		Requires int `json:"requires"`
	}
	var manual strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if page, ok := strings.CutPrefix(name, "man/"); ok {
			manual.WriteString(fmt.Sprintf("- {src: %s, dst: /usr/share/man/man1/%s, type: doc, packager: rpm}\n  ", name, page))
		}
	}
	f["linux/mcpraft.service"] = f["samples/mcpraft.service"]
	delete(f, "samples/mcpraft.service")
	err = errors.Join(
		json.Unmarshal([]byte(about), &binary),
		f.add("linux", filepath.Join(r.source, "packaging", "linux"), 0),
		f.replace("linux/nfpm.yaml", "# @MANUAL@", manual.String()+"#"),
		f.replace("linux/mcpraft.service", "/usr/local/bin/", "/usr/bin/"),
		f.replace("linux/preinstall.sh", "@SUPPORTS@", fmt.Sprint(binary.Supports)),
		f.replace("linux/preinstall.sh", "@REQUIRES@", fmt.Sprint(binary.Requires)))
	version, prerelease := packageVersion(r.number())
	f["changelog.yaml"] = file{content: fmt.Appendf(nil, changelog, strings.TrimSuffix(version+"~"+prerelease, "~"), r.time.Format(time.RFC3339), r.maintainer, r.version)}
	return f, err
}

const changelog = `- semver: %s-1
  date: %s
  packager: %q
  deb: {urgency: medium, distributions: [stable]}
  changes: [{note: "Release %s; CHANGELOG.md says what is new."}]
`
