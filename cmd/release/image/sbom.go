package main

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/url"
	"regexp"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// writeSBOM writes a CycloneDX list of the modules that are linked into the binary, which are fewer than those in go.mod. The list has
// no dependency graph, because the binary does not record one.
func (r *release) writeSBOM(w io.Writer) error {
	sum := sha256.Sum256(r.binary)
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{
		Timestamp: r.sourceDate.Format(time.RFC3339),
		Component: &cdx.Component{
			BOMRef: "holon", Type: cdx.ComponentTypeApplication, Name: "holon", Version: r.version,
			Licenses: &cdx.Licenses{{License: &cdx.License{ID: licenseID}}},
			Hashes:   &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: hex.EncodeToString(sum[:])}},
			Properties: &[]cdx.Property{
				{Name: "commit", Value: r.revision},
				{Name: "platform", Value: r.buildSetting("GOOS") + "/" + r.buildSetting("GOARCH")},
			},
		},
	}
	// Vulnerability scanners expect the standard library under the name "stdlib".
	components := []cdx.Component{goComponent("stdlib", strings.TrimPrefix(r.info.GoVersion, "go"))}
	for _, m := range r.info.Deps { // already sorted by the linker
		if m.Replace != nil {
			m = m.Replace
		}
		c := goComponent(m.Path, m.Version)
		// The sum is stored as a property. A CycloneDX hash is the hash of a file, and a go.sum hash is not.
		c.Properties = &[]cdx.Property{{Name: "go.sum", Value: m.Sum}}
		components = append(components, c)
	}
	for _, library := range consoleLibraries {
		if found := library.version.FindSubmatch(r.binary); found != nil {
			components = append(components, npmComponent(library.name, string(found[1]), library.license))
		}
	}
	bom.Components = &components
	// Use an older version of the format, because scanners take a year or two to support a new one.
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
}

// consoleLibraries are the console's JavaScript libraries, which are not Go modules. Their versions are read from the embedded scripts.
var consoleLibraries = []struct {
	name, license string
	version       *regexp.Regexp
}{
	{"@dagrejs/dagre", "MIT", regexp.MustCompile(`var le="([0-9.]+)";var ue=class`)},
	{"lit-html", "BSD-3-Clause", regexp.MustCompile(`litHtmlVersions\?\?=\[\]\)\.push\("([0-9.]+)"\)`)},
}

func npmComponent(name, version, license string) cdx.Component {
	purl := "pkg:npm/" + strings.Replace(name, "@", "%40", 1) + "@" + version
	return cdx.Component{
		BOMRef: purl, Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: purl,
		Licenses: &cdx.Licenses{{License: &cdx.License{ID: license}}},
	}
}

func goComponent(path, version string) cdx.Component {
	purl := "pkg:golang/" + path + "@" + url.QueryEscape(version) // a version may contain "+", as in v2.0.0+incompatible
	return cdx.Component{BOMRef: purl, Type: cdx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: purl}
}
