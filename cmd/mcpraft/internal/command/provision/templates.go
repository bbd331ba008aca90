package provision

import (
	"bytes"
	"cmp"
	"embed"
	"strconv"
	"text/template"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
)

//go:embed templates
var templates embed.FS

const haproxyFile, nginxFile = "haproxy.cfg", "nginx.conf"

var proxyFiles = []string{nginxFile, haproxyFile}

func render(name string, data map[string]any) ([]byte, error) {
	t, err := template.New(name+".tmpl").Funcs(template.FuncMap{"quote": strconv.Quote}).ParseFS(templates, "templates/"+name+".tmpl")
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = t.Execute(&out, data)
	return out.Bytes(), err
}

func scheme(l config.Listener) string {
	if l.TLS == "" || l.TLS == "off" {
		return "http"
	}
	return "https"
}

// writeProxies writes the load balancers' configurations. They forward every path, because nodes
// accept the prefix of the public URL.
func (d directory) writeProxies(c *cluster) error {
	url, _ := weburl.ParsePublic(c.config.Auth.PublicURL) // valid or empty
	listen := c.config.Listen
	data := map[string]any{
		"Nodes": c.nodes, "SharedName": c.sharedName(), "Host": cmp.Or(url.Origin.Host, "_"), "Port": cmp.Or(url.Origin.Port, "443"),
		"Scheme": scheme(listen.MCP), "AdminScheme": scheme(listen.Admin), "AdminPort": portOf(listen.Admin),
	}
	for _, name := range proxyFiles {
		text, err := render(name, data)
		if err != nil {
			return err
		}
		if err := d.write(name, text, public); err != nil {
			return err
		}
	}
	return nil
}
