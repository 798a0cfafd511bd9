package lease

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"holon/modules/registry"
	"holon/transport/check"
	"holon/transport/status"
	"holon/transport/versions"
)

const (
	// maxVersion bounds a version, in bytes.
	maxVersion = 128
	// maxFaults is how many are named at once.
	maxFaults = 10
)

// Validate returns a registration as it is kept: with defaults filled in, address and version in one spelling, lists sorted and each
// value once, nil for what is empty. It shares nothing with r. What it returned it returns again. Its error is Invalid and
// names all that is wrong.
func Validate(service, id string, r registry.Registration) (registry.Registration, error) {
	var f faults
	f.check(validService(service), "service must be 1 to %d of a-z, 0-9, '.', '-', '_' and begin with a letter or digit", registry.MaxName)
	f.check(validID(id), "id must be 1 to %d printable ASCII characters without spaces and / ? # %%, and not . or ..", registry.MaxID)
	address, err := normalAddress(r.Address)
	if err != nil {
		f.add("address %s", err)
	}
	r.Address = address
	if r.Version != "" {
		version, ok := versions.Canonical(r.Version) // nodes of earlier releases read no other spelling
		f.check(ok && len(version) <= maxVersion, "version must be one such as 1.2.0, v1.2 or 2026.01.05, not %.32q", r.Version)
		r.Version = version
	}
	r.Dependencies = f.list("dependencies", r.Dependencies, registry.MaxDependencies, "the name of a service", validService)
	r.Tags = f.list("tags", r.Tags, registry.MaxTags,
		fmt.Sprintf("1 to %d of a-z, A-Z, 0-9 and . _ : = / -, beginning with a letter or digit", registry.MaxTag), validTag)
	r.Metadata = f.metadata(r.Metadata)
	f.number("ttl_seconds", &r.TTL, registry.DefaultTTL, registry.MinTTL, registry.MaxTTL)
	f.probe(&r.Check)
	if err := f.err(); err != nil {
		return registry.Registration{}, err
	}
	return r, nil
}

// faults are what is wrong with a registration, each by the field's name.
type faults []string

func (f *faults) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// check adds a fault where something is not so.
func (f *faults) check(ok bool, format string, args ...any) {
	if !ok {
		f.add(format, args...)
	}
}

func (f *faults) err() error {
	all := *f
	if len(all) == 0 {
		return nil
	}
	if n := len(all); n > maxFaults {
		all = append(slices.Clone(all[:maxFaults]), fmt.Sprintf("and %d more", n-maxFaults))
	}
	return status.New(status.Invalid, "", "%s", strings.Join(all, "; "))
}

// list returns a list sorted and each value once.
func (f *faults) list(field string, values []string, most int, what string, valid func(string) bool) []string {
	if len(values) == 0 {
		return nil
	}
	if n := len(values); n > most {
		f.add("%s must be %d at most, not %d", field, most, n)
		return nil
	}
	for i, v := range values {
		f.check(valid(v), "%s[%d] must be %s", field, i, what)
	}
	return slices.Clip(slices.Compact(slices.Sorted(slices.Values(values))))
}

func (f *faults) metadata(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	if n := len(m); n > registry.MaxMetadata {
		f.add("metadata must have %d keys at most, not %d", registry.MaxMetadata, n)
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		f.check(validTag(k) && len(k) <= registry.MaxMetadataKey, "the metadata key %.64q must be like a tag", k)
		f.check(printable(m[k]) && len(m[k]) <= registry.MaxMetadataValue,
			"metadata of %.64q must be %d bytes of printable text at most", k, registry.MaxMetadataValue)
	}
	return maps.Clone(m)
}

// number fills in a default and holds the bounds.
func (f *faults) number(field string, n *int, def, least, most int) {
	if *n == 0 {
		*n = def
	}
	f.check(*n >= least && *n <= most, "%s must be %d to %d, not %d", field, least, most, *n)
}

// The defaults and bounds of a check: see registry.Check.
const (
	defaultEvery, minEvery, maxEvery = 10, 2, 300
	defaultRise, defaultFall         = 2, 3
	minRow, maxRow                   = 1, 10
)

// probe holds the rules of a check. Where there is none, nothing is said of it.
func (f *faults) probe(c *registry.Check) {
	if c.HTTP == "" && !c.TCP && !c.GRPC {
		f.check(*c == registry.Check{}, "check must have http or tcp, or grpc")
		return
	}
	f.check(c.HTTP == "" || !c.TCP, "check must have http or tcp, not both")
	f.check(c.HTTP == "" || !c.GRPC, "check must have http or grpc, not both")
	f.check(c.GRPCService == "" || c.GRPC, "check.grpc_service needs check.grpc: true")
	f.check(len(c.GRPCService) <= registry.MaxCheckPath && printable(c.GRPCService), "check.grpc_service must be %d bytes of printable text at most", registry.MaxCheckPath)
	c.TCP = c.TCP || c.GRPC // a registry of an earlier release sees only this
	f.check(c.HTTP == "" || len(c.HTTP) <= registry.MaxCheckPath && check.ValidPath(c.HTTP),
		"check.http must be a path of %d printable ASCII characters at most, beginning with one /, without a fragment", registry.MaxCheckPath)
	f.number("check.every_seconds", &c.Every, defaultEvery, minEvery, maxEvery)
	f.number("check.rise", &c.Rise, defaultRise, minRow, maxRow)
	f.number("check.fall", &c.Fall, defaultFall, minRow, maxRow)
}

var (
	errForm = errors.New("must be host:port, with an IPv6 address in brackets and a port from 1 to 65535")
	errHost = errors.New("must have an IP address or a DNS name of letters, digits, dots and dashes for a host")
	errKind = errors.New("must not be unspecified, multicast, broadcast or link-local")
)

// normalAddress returns an address in one spelling. Registry nodes send checks there, so it is none that means the node
// itself by accident, many hosts, or one that only a machine's own cloud knows (169.254.169.254). A name may yet resolve to
// one of those: whoever dials looks again.
func normalAddress(address string) (string, error) {
	if len(address) > registry.MaxAddress {
		return "", errForm
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", errForm
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", errForm
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		host, err = normalIP(ip, strings.HasPrefix(address, "["))
		if err != nil {
			return "", err
		}
	} else {
		host = strings.ToLower(host)
		if strings.HasPrefix(address, "[") || !validHost(host) {
			return "", errHost
		}
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

func normalIP(ip netip.Addr, brackets bool) (string, error) {
	if ip.Zone() != "" || brackets != ip.Is6() {
		return "", errHost
	}
	ip = ip.Unmap()
	if ip.IsUnspecified() || ip.IsMulticast() || ip.IsLinkLocalUnicast() || ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		return "", errKind
	}
	return ip.String(), nil
}

// validHost reports whether a name in lower case is one that DNS may have. One that ends in a number is none: some resolvers
// read 2852039166 and 0xa9fe.43518 as addresses.
func validHost(name string) bool {
	if len(name) > 253 {
		return false
	}
	last := ""
	for last = range strings.SplitSeq(name, ".") {
		if !validLabel(last) {
			return false
		}
	}
	if hex, ok := strings.CutPrefix(last, "0x"); ok {
		return strings.ContainsFunc(hex, func(r rune) bool { return !digit(r) && (r < 'a' || r > 'f') })
	}
	return strings.ContainsFunc(last, func(r rune) bool { return !digit(r) })
}

func validLabel(s string) bool {
	return s != "" && len(s) <= 63 && s[0] != '-' && s[len(s)-1] != '-' &&
		!strings.ContainsFunc(s, func(r rune) bool { return !lower(r) && !digit(r) && r != '-' })
}

func validService(s string) bool {
	return len(s) <= registry.MaxName && begins(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !lower(r) && !digit(r) && !strings.ContainsRune(".-_", r)
	}) && !upper(rune(s[0]))
}

// validID takes what can be a segment of a path as it is. The two names that a path gives a meaning are not.
func validID(s string) bool {
	return len(s) >= 1 && len(s) <= registry.MaxID && s != "." && s != ".." && !strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune("/?#%", r)
	})
}

func validTag(s string) bool {
	return len(s) <= registry.MaxTag && begins(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !lower(r) && !upper(r) && !digit(r) && !strings.ContainsRune("._:=/-", r)
	})
}

// begins reports whether there is something, and it begins with a letter or digit.
func begins(s string) bool {
	return s != "" && (lower(rune(s[0])) || upper(rune(s[0])) || digit(rune(s[0])))
}

func lower(r rune) bool { return r >= 'a' && r <= 'z' }

func upper(r rune) bool { return r >= 'A' && r <= 'Z' }

func digit(r rune) bool { return r >= '0' && r <= '9' }

// printable refuses what controls a terminal, breaks a line or changes the direction of text.
func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsGraphic(r) && !unicode.Is(inText, r) })
}

// inText are the characters of ordinary text that are not graphic to Go.
var inText = &unicode.RangeTable{
	R16: []unicode.Range16{
		{Lo: 0x00ad, Hi: 0x00ad, Stride: 1}, // the soft hyphen
		{Lo: 0x200c, Hi: 0x200d, Stride: 1}, // the joiners of emoji and of Persian and Indic scripts
	},
	R32: []unicode.Range32{
		{Lo: 0x1f000, Hi: 0x1faff, Stride: 1}, // emoji, with those that are newer than Go's tables
		{Lo: 0xe0020, Hi: 0xe007f, Stride: 1}, // the tags in the flags of regions
	},
	LatinOffset: 1,
}
