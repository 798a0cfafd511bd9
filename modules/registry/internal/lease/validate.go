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
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/peers/versions"
	"holon/transport/status"
)

const (
	// maxVersionBytes limits the length of a version.
	maxVersionBytes = 128
	// maxReportedProblems is how many problems one error lists.
	maxReportedProblems = 10
)

// Validate checks a registration and returns its normalized form: defaults are filled in, address and version are canonical, lists are
// sorted without duplicates, and empty collections are nil. The result shares no memory with r, and validating it again does not
// change it. The error has the code Invalid, and lists the problems.
func Validate(service, id string, r registry.Registration) (registry.Registration, error) {
	var p validationErrors
	p.require(validService(service), "service must be 1 to %d of a-z, 0-9, '.', '-', '_' and begin with a letter or digit", registry.MaxName)
	p.require(validID(id), "id must be 1 to %d printable ASCII characters without spaces and / ? # %%, and not . or ..", registry.MaxID)
	address, err := normalizeAddress(r.Address)
	if err != nil {
		p.add("address %s", err)
	}
	r.Address = address
	if r.Version != "" {
		version, ok := versions.Canonical(r.Version)
		p.require(ok && len(version) <= maxVersionBytes, "version must be one such as 1.2.0, v1.2 or 2026.01.05, not %.32q", r.Version)
		r.Version = version
	}
	r.Dependencies = p.checkList("dependencies", r.Dependencies, registry.MaxDependencies, "the name of a service", validService)
	r.Tags = p.checkList("tags", r.Tags, registry.MaxTags,
		fmt.Sprintf("1 to %d of a-z, A-Z, 0-9 and . _ : = / -, beginning with a letter or digit", registry.MaxTag), validTag)
	r.Metadata = p.checkMetadata(r.Metadata)
	p.checkNumber("ttl_seconds", &r.TTL, registry.DefaultTTL, registry.MinTTL, registry.MaxTTL)
	p.checkHealthCheck(&r.Check)
	if err := p.err(); err != nil {
		return registry.Registration{}, err
	}
	return r, nil
}

// validationErrors collects the validation errors of a registration. Each one names its field.
type validationErrors []string

func (p *validationErrors) add(format string, args ...any) {
	*p = append(*p, fmt.Sprintf(format, args...))
}

// require adds a problem unless condition is true.
func (p *validationErrors) require(condition bool, format string, args ...any) {
	if !condition {
		p.add(format, args...)
	}
}

func (p *validationErrors) err() error {
	all := *p
	if len(all) == 0 {
		return nil
	}
	if n := len(all); n > maxReportedProblems {
		all = append(slices.Clone(all[:maxReportedProblems]), fmt.Sprintf("and %d more", n-maxReportedProblems))
	}
	return status.New(status.Invalid, "", "%s", strings.Join(all, "; "))
}

// checkList validates a list of at most maxCount values, and returns a sorted copy without duplicates.
func (p *validationErrors) checkList(field string, values []string, maxCount int, what string, valid func(string) bool) []string {
	if len(values) == 0 {
		return nil
	}
	if n := len(values); n > maxCount {
		p.add("%s must be %d at most, not %d", field, maxCount, n)
		return nil
	}
	for i, v := range values {
		p.require(valid(v), "%s[%d] must be %s", field, i, what)
	}
	values = slices.Clone(values)
	slices.Sort(values)
	return slices.Clip(slices.Compact(values))
}

// checkMetadata validates the metadata, and returns a copy.
func (p *validationErrors) checkMetadata(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	if n := len(m); n > registry.MaxMetadata {
		p.add("metadata must have %d keys at most, not %d", registry.MaxMetadata, n)
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		p.require(validTag(k) && len(k) <= registry.MaxMetadataKey, "the metadata key %.64q must be like a tag", k)
		p.require(isPrintable(m[k]) && len(m[k]) <= registry.MaxMetadataValue,
			"metadata of %.64q must be %d bytes of printable text at most", k, registry.MaxMetadataValue)
	}
	return maps.Clone(m)
}

// checkNumber replaces a zero with the default, and checks that the number is within its bounds.
func (p *validationErrors) checkNumber(field string, value *int, defaultValue, lower, upper int) {
	if *value == 0 {
		*value = defaultValue
	}
	p.require(*value >= lower && *value <= upper, "%s must be %d to %d, not %d", field, lower, upper, *value)
}

// The defaults and limits of a health check. See registry.Check.
const (
	defaultEvery, minEvery, maxEvery = 10, 2, 300
	defaultRise, defaultFall         = 2, 3
	minStreak, maxStreak             = 1, 10
)

// checkHealthCheck validates a health check and fills in its defaults. If no kind of check is selected, all other fields must be zero.
func (p *validationErrors) checkHealthCheck(c *registry.Check) {
	if c.HTTP == "" && !c.TCP && !c.GRPC {
		p.require(*c == registry.Check{}, "check must have http or tcp, or grpc")
		return
	}
	p.require(c.HTTP == "" || !c.TCP, "check must have http or tcp, not both")
	p.require(c.HTTP == "" || !c.GRPC, "check must have http or grpc, not both")
	p.require(c.GRPCService == "" || c.GRPC, "check.grpc_service needs check.grpc: true")
	p.require(len(c.GRPCService) <= registry.MaxCheckPath && isPrintable(c.GRPCService), "check.grpc_service must be %d bytes of printable text at most", registry.MaxCheckPath)
	c.TCP = c.TCP || c.GRPC // The registration's hash must be the one that release 0.6 computes.
	p.require(c.HTTP == "" || len(c.HTTP) <= registry.MaxCheckPath && check.ValidPath(c.HTTP),
		"check.http must be a path of %d printable ASCII characters at most, beginning with one /, without a fragment", registry.MaxCheckPath)
	p.checkNumber("check.every_seconds", &c.Every, defaultEvery, minEvery, maxEvery)
	p.checkNumber("check.rise", &c.Rise, defaultRise, minStreak, maxStreak)
	p.checkNumber("check.fall", &c.Fall, defaultFall, minStreak, maxStreak)
}

var (
	errAddressFormat = errors.New("must be host:port, with an IPv6 address in brackets and a port from 1 to 65535")
	errAddressHost   = errors.New("must have an IP address or a DNS name of letters, digits, dots and dashes for a host")
	errAddressKind   = errors.New("must not be unspecified, multicast, broadcast or link-local")
)

// normalizeAddress returns the canonical form of a host:port address. Registry nodes send health checks to it, so it must not be
// unspecified (the node itself), multicast, broadcast, or link-local (such as the cloud metadata address 169.254.169.254). A host name
// may still resolve to such an address, so the dialer checks again with check.Reachable.
func normalizeAddress(address string) (string, error) {
	if len(address) > registry.MaxAddress {
		return "", errAddressFormat
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", errAddressFormat
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", errAddressFormat
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		host, err = normalizeIP(ip, strings.HasPrefix(address, "["))
		if err != nil {
			return "", err
		}
	} else {
		host = strings.ToLower(host)
		if strings.HasPrefix(address, "[") || !validHost(host) {
			return "", errAddressHost
		}
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

func normalizeIP(ip netip.Addr, brackets bool) (string, error) {
	if ip.Zone() != "" || brackets != ip.Is6() {
		return "", errAddressHost
	}
	ip = ip.Unmap()
	if ip.IsUnspecified() || ip.IsMulticast() || ip.IsLinkLocalUnicast() || ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}) {
		return "", errAddressKind
	}
	return ip.String(), nil
}

// validHost reports whether a lower-case name is a valid DNS name. A name whose last label is a number is rejected, because some
// resolvers read 2852039166 and 0xa9fe.43518 as IP addresses.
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
		return strings.ContainsFunc(hex, func(r rune) bool { return !isDigit(r) && (r < 'a' || r > 'f') })
	}
	return strings.ContainsFunc(last, func(r rune) bool { return !isDigit(r) })
}

func validLabel(s string) bool {
	return s != "" && len(s) <= 63 && s[0] != '-' && s[len(s)-1] != '-' &&
		!strings.ContainsFunc(s, func(r rune) bool { return !isLower(r) && !isDigit(r) && r != '-' })
}

func validService(s string) bool {
	return len(s) <= registry.MaxName && startsAlphanumeric(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !isLower(r) && !isDigit(r) && !strings.ContainsRune(".-_", r)
	}) && !isUpper(rune(s[0]))
}

// validID reports whether an id can be used unescaped as a segment of a URL path. That excludes "." and "..".
func validID(s string) bool {
	return len(s) >= 1 && len(s) <= registry.MaxID && s != "." && s != ".." && !strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune("/?#%", r)
	})
}

func validTag(s string) bool {
	return len(s) <= registry.MaxTag && startsAlphanumeric(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !isLower(r) && !isUpper(r) && !isDigit(r) && !strings.ContainsRune("._:=/-", r)
	})
}

// startsAlphanumeric reports whether s begins with an ASCII letter or digit.
func startsAlphanumeric(s string) bool {
	return s != "" && (isLower(rune(s[0])) || isUpper(rune(s[0])) || isDigit(rune(s[0])))
}

func isLower(r rune) bool { return r >= 'a' && r <= 'z' }

func isUpper(r rune) bool { return r >= 'A' && r <= 'Z' }

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// isPrintable reports whether s is free of terminal controls, line breaks, and characters that change the direction of text.
func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsGraphic(r) && !unicode.Is(extraPrintable, r) })
}

// extraPrintable lists characters that occur in ordinary text, but for which unicode.IsGraphic is false.
var extraPrintable = &unicode.RangeTable{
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
