package record

// Values of Upstream.Downloads. Without a value, users can download their files unless a home can hold a shared key,
// or a guardrail applies.
const (
	DownloadsOn  = "on"
	DownloadsOff = "off"
)

func (u *Upstream) validateDownloads(p *problems) {
	switch {
	case u.Downloads == "":
	case u.Downloads != DownloadsOn && u.Downloads != DownloadsOff:
		p.add("downloads", "%q is not one of on, off", u.Downloads)
	case u.Transport != TransportStdio:
		p.add("downloads", "requires transport stdio, not %s", u.Transport)
	}
}
