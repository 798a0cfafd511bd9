package main

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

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
