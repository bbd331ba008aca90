package observe

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// object is one of JSON. Its keys are written in the order of the alphabet.
type object map[string]any

// Dashboard is what Grafana imports.
func Dashboard() ([]byte, error) {
	panels, y := []object{}, 0
	add := func(p object, x, w, h int) {
		p["id"], p["gridPos"] = len(panels)+1, object{"x": x, "y": y, "w": w, "h": h}
		panels = append(panels, p)
	}
	for _, q := range Questions {
		add(object{"type": "row", "title": q.Text, "collapsed": false, "panels": []object{}}, 0, 24, 1)
		y++
		x := 0
		for _, p := range q.Panels {
			w, h := p.size()
			if x+w > 24 {
				x, y = 0, y+h
			}
			add(p.object(), x, w, h)
			x += w
		}
		_, h := q.Panels[0].size()
		y += h
	}
	text := new(bytes.Buffer)
	e := json.NewEncoder(text)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(object{
		"uid": "mcpraft", "title": "mcpraft", "tags": []string{"mcpraft"}, "schemaVersion": 42,
		"description": "Health, traffic and performance of mcpraft clusters. Run mcpraft status for next steps, and mcpraft audit ls for the audit log.",
		"time":        object{"from": "now-1h", "to": "now"}, "refresh": "30s",
		"graphTooltip": 1, // one cursor over all plots
		"annotations":  object{"list": []object{}},
		"templating": object{"list": []object{
			{"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus"},
			variable("cluster", "Cluster", `label_values(up{job="mcpraft"}, cluster)`),
			variable("node", "Node", `label_values(up{job="mcpraft",cluster=~"$cluster"}, instance)`),
			variable("server", "Upstream", `label_values(mcpraft_catalog_failing{cluster=~"$cluster"}, upstream)`),
		}},
		"panels": panels,
	})
	return text.Bytes(), err
}

// variable is a list to choose from. All is everything, also what has no such label.
func variable(name, label, query string) object {
	return object{
		"type": "query", "name": name, "label": label, "datasource": source, "query": query, "definition": query,
		"refresh": 2, // whenever another time is chosen
		"sort":    1, "multi": true, "includeAll": true, "allValue": ".*",
		"current": object{"text": []string{"All"}, "value": []string{"$__all"}},
	}
}

var source = object{"type": "prometheus", "uid": "${datasource}"}

func (p Panel) size() (w, h int) {
	if p.Bad > 0 {
		return 3, 4
	}
	return 8, 7
}

func (p Panel) object() object {
	target := object{"refId": "A", "datasource": source, "expr": p.Expr(), "legendFormat": p.legend()}
	defaults, o := object{"unit": p.Unit}, object{"title": p.Title, "datasource": source, "targets": []object{target}}
	o["fieldConfig"] = object{"defaults": defaults, "overrides": []object{}}
	if p.Bad > 0 {
		o["type"], target["instant"] = "stat", true
		o["options"] = object{
			"colorMode": "background", "graphMode": "none", "justifyMode": "auto", "orientation": "auto", "textMode": "value",
			"wideLayout": true, "showPercentChange": false, "percentChangeColorMode": "standard",
			"reduceOptions": object{"calcs": []string{"lastNotNull"}},
		}
		defaults["mappings"] = []object{{"type": "special", "options": object{"match": "null+nan", "result": object{"text": "No data", "color": "orange"}}}}
		defaults["thresholds"] = object{"mode": "absolute", "steps": []object{{"value": nil, "color": "green"}, {"value": p.Bad, "color": "red"}}}
		return o
	}
	o["type"], target["range"], target["exemplar"] = "timeseries", true, strings.Contains(p.Query, "_bucket")
	o["options"] = object{
		"legend":  object{"displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": []string{}},
		"tooltip": object{"mode": "multi", "sort": "desc"},
	}
	defaults["min"], defaults["custom"] = 0, object{"fillOpacity": 10, "showPoints": "never"}
	return o
}

var rateOf = regexp.MustCompile(`rate\((\w+\{[^}]*\})\[\$__rate_interval\]\)`)

// rateFromZero replaces rate(), which misses everything that a series has counted before its first sample. A series
// began at 0 if its node was scraped without it, or has just started.
const rateFromZero = `(($1 unless $1 offset $$__rate_interval) / ($$__rate_interval_ms / 1000) and on (cluster, instance) ` +
	`(mcpraft_uptime_seconds{} offset $$__rate_interval or mcpraft_uptime_seconds{} < $$__rate_interval_ms / 1000) or $0)`

// Expr is the query with all filters.
func (p Panel) Expr() string {
	query := p.Query
	if !strings.Contains(query, "mcpraft_system_") { // the machine's counters are older than the node
		query = rateOf.ReplaceAllString(query, rateFromZero)
	}
	return strings.NewReplacer(`{}`, `{cluster=~"$cluster",instance=~"$node"}`, `{`, `{cluster=~"$cluster",instance=~"$node",`).Replace(query)
}

var summedBy = regexp.MustCompile(`\bby \(([^)]*)\)`)

// legend names the lines of a plot.
func (p Panel) legend() string {
	if p.Bad > 0 {
		return p.Title
	}
	by := []string{"instance"}
	if m := summedBy.FindStringSubmatch(p.Query); m != nil {
		by = slices.DeleteFunc(strings.Split(m[1], ", "), func(label string) bool { return label == "le" })
	}
	return "{{" + strings.Join(by, "}} {{") + "}}"
}
