package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// unprivilegedID is the user and group ID of the process in the container. Hosts do not normally assign it to an account.
const unprivilegedID = 65532

const licenseID = "Apache-2.0"

// imageConfig returns the same settings as the Dockerfile. TestConfigMatchesDockerfile checks that.
func (r *release) imageConfig() v1.Config {
	return v1.Config{
		User:         "65532:65532",
		Env:          []string{"HOLON_DATA_DIR=/data", "HOLON_HTTP_ADDR=0.0.0.0:8080", "TMPDIR=/data"},
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"8080/tcp": {}},
		// The health check is a Docker extension. An engine that supports only the OCI format ignores it.
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "/holon", "health"}, Interval: 10 * time.Second, Timeout: 3 * time.Second,
			StartPeriod: 10 * time.Second,
		},
		Entrypoint: []string{"/holon"},
		Cmd:        []string{"run"},
		StopSignal: "SIGTERM",
		Labels: map[string]string{
			"org.opencontainers.image.title":       "holon",
			"org.opencontainers.image.description": "Modular monolith in one binary, on embedded storage",
			"org.opencontainers.image.version":     r.version,
			"org.opencontainers.image.revision":    r.revision,
			"org.opencontainers.image.licenses":    licenseID,
		},
	}
}

// buildImage returns the image, which has one layer.
func (r *release) buildImage() (v1.Image, error) {
	if r.buildSetting("GOOS") != "linux" || r.buildSetting("CGO_ENABLED") != "0" {
		return nil, errors.New("build the binary with GOOS=linux and CGO_ENABLED=0, because the image has no libc")
	}
	files, err := r.rootFilesystem()
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithCompressionLevel(gzip.DefaultCompression), tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err = mutate.Append(image, mutate.Addendum{
		Layer: layer, MediaType: types.OCILayer,
		History: v1.History{Created: v1.Time{Time: r.sourceDate}, CreatedBy: "holon/cmd/release/image"},
	})
	if err != nil {
		return nil, err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture = r.buildSetting("GOOS"), r.buildSetting("GOARCH")
	file.Created, file.Config = v1.Time{Time: r.sourceDate}, r.imageConfig()
	return mutate.ConfigFile(image, file)
}

// rootFilesystem returns the image's files as a tar archive. A new volume inherits the owner of its folder in this archive.
func (r *release) rootFilesystem() ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	err := errors.Join(
		w.WriteHeader(&tar.Header{Name: "backups/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: unprivilegedID, Gid: unprivilegedID, ModTime: r.sourceDate}),
		w.WriteHeader(&tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: unprivilegedID, Gid: unprivilegedID, ModTime: r.sourceDate}),
		r.writeTarFile(w, "holon", 0o755, r.binary),
		w.Close(),
	)
	return b.Bytes(), err
}

func (r *release) writeTarFile(w *tar.Writer, name string, mode int64, content []byte) error {
	h := &tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: mode, Size: int64(len(content)), ModTime: r.sourceDate}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}

// writeImage writes the image as a tar archive that is valid in two formats, as `docker save` does. index.json makes it an OCI layout,
// and manifest.json makes it a classic archive for `docker load`. Both refer to the same blobs.
func (r *release) writeImage(w io.Writer) error {
	tag, err := name.NewTag("holon:" + r.version)
	if err != nil {
		return err
	}
	image, err := r.buildImage()
	if err != nil {
		return err
	}
	files, err := archiveFiles(image, tag)
	if err != nil {
		return err
	}
	tw := tar.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := r.writeTarFile(tw, name, 0o644, files[name]); err != nil {
			return err
		}
	}
	return tw.Close()
}

// archiveFiles returns the contents of the archive's files, by name.
func archiveFiles(image v1.Image, tag name.Tag) (map[string][]byte, error) {
	files := map[string][]byte{"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`)}
	manifest, err := image.RawManifest()
	if err != nil {
		return nil, err
	}
	addBlob(files, manifest)
	config, err := image.RawConfigFile()
	if err != nil {
		return nil, err
	}
	entry := tarball.Descriptor{Config: addBlob(files, config), RepoTags: []string{"holon:" + tag.TagStr()}}
	layers, err := image.Layers()
	if err != nil {
		return nil, err
	}
	for _, layer := range layers {
		compressed, err := layer.Compressed()
		if err != nil {
			return nil, err
		}
		blob, err := io.ReadAll(compressed)
		if err != nil {
			return nil, err
		}
		entry.Layers = append(entry.Layers, addBlob(files, blob))
	}
	if files["manifest.json"], err = json.Marshal(tarball.Manifest{entry}); err != nil {
		return nil, err
	}
	files["index.json"], err = ociIndex(image, tag)
	return files, err
}

// addBlob adds a blob to files, named by its digest, and returns the name.
func addBlob(files map[string][]byte, blob []byte) string {
	sum := sha256.Sum256(blob)
	name := fmt.Sprintf("blobs/sha256/%x", sum)
	files[name] = blob
	return name
}

// ociIndex returns the content of index.json.
func ociIndex(image v1.Image, tag name.Tag) ([]byte, error) {
	d, err := partial.Descriptor(image)
	if err != nil {
		return nil, err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	d.ArtifactType = "" // an image has no artifact type
	d.Platform = file.Platform()
	d.Annotations = map[string]string{
		"io.containerd.image.name":          "docker.io/library/holon:" + tag.TagStr(), // the full form of the name "holon"
		"org.opencontainers.image.ref.name": tag.TagStr(),
	}
	return json.Marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{*d}})
}
