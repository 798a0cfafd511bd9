// Command image packs a holon binary into a container image, and writes its software bill of materials (SBOM). It needs no container
// engine and no registry. The output is reproducible: the same input gives the same bytes. Run it with `make image` or `make sbom`.
//
// The command uses a library that knows the image formats. To keep that library out of holon's dependencies, the command is in the
// nested Go module holon/cmd/release. The cost is a second list of dependencies.
//
// The binary is built without profile-guided optimization (-pgo), because a profile adds minutes to the first build. The cost is a few
// percent of the CPU time of a request that places an order.
package main

import (
	"bytes"
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"
)

// release is a holon binary with the metadata that goes into its image and its SBOM.
type release struct {
	binary            []byte
	info              *buildinfo.BuildInfo
	version, revision string
	// sourceDate is used for every timestamp in the output, which keeps the output reproducible.
	sourceDate time.Time
}

func main() {
	if err := run(os.Args[1:], os.Getenv("SOURCE_DATE_EPOCH")); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(args []string, epoch string) error {
	flags := flag.NewFlagSet("image", flag.ContinueOnError)
	binary := flags.String("binary", "", "the holon binary `file`; the image is for this binary's platform")
	version := flags.String("version", "", "the binary's version, which is also the image's tag")
	revision := flags.String("revision", "", "the commit that the binary was built from")
	image := flags.String("image", "", "`file` to write the image to, if any")
	sbom := flags.String("sbom", "", "`file` to write the SBOM to, if any")
	if err := flags.Parse(args); err != nil {
		return err
	}
	r, err := newRelease(*binary, *version, *revision, epoch)
	if err != nil {
		return err
	}
	if *image != "" {
		err = writeOutput(*image, r.writeImage)
	}
	if *sbom != "" {
		err = errors.Join(err, writeOutput(*sbom, r.writeSBOM))
	}
	return err
}

func newRelease(path, version, revision, epoch string) (*release, error) {
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("set SOURCE_DATE_EPOCH to the time of the commit, in seconds since 1970: %w", err)
	}
	r := &release{version: version, revision: revision, sourceDate: time.Unix(seconds, 0).UTC()}
	if r.binary, err = os.ReadFile(path); err != nil {
		return nil, err
	}
	if r.info, err = buildinfo.Read(bytes.NewReader(r.binary)); err != nil {
		return nil, fmt.Errorf("read the Go build information of %s: %w", path, err)
	}
	return r, nil
}

// buildSetting returns a setting that the Go toolchain recorded in the binary, such as GOARCH.
func (r *release) buildSetting(name string) string {
	for _, s := range r.info.Settings {
		if s.Key == name {
			return s.Value
		}
	}
	return ""
}

// writeOutput writes the output of generate to a file.
func writeOutput(path string, generate func(io.Writer) error) error {
	var b bytes.Buffer // so that a failure of generate leaves no partial file
	if err := generate(&b); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}
