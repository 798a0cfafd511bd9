package configs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const (
	// defaultFileName is what a configuration file is called where it is searched for.
	defaultFileName = "holon.yaml"
	// configVariable names the file from the environment. It is no setting: a file cannot say which file to read.
	configVariable = "HOLON_CONFIG"
	// noFile is what --config says to read no file at all; a file of that name is ./none.
	noFile = "none"
	// MaxFile is the size of the largest file that is read, in bytes: a thousand times what a node needs.
	MaxFile = 4 << 20
)

// readConfigFile finds and reads the file. It returns nothing at all when none is named and none is found.
func (s Sources) readConfigFile() (path, text string, _ *Error) {
	namedPath, isNamed := s.lookupEnv(configVariable)
	from := Origin{Layer: FromEnv, Name: configVariable}
	if s.File != "" {
		namedPath, isNamed, from = s.File, true, Origin{Layer: FromFlag, Name: "--config"}
	}
	switch {
	case !isNamed:
		return s.searchConfigFile()
	case namedPath == "":
		return "", "", &Error{Origin: from, Message: "the path is empty", Hint: "name a file, or use none to read no file"}
	case namedPath == noFile:
		return "", "", nil
	}
	text, err := s.readFile(namedPath)
	if errors.Is(err, fs.ErrNotExist) {
		e := &Error{Origin: from, Message: "there is no file " + quote(namedPath)}
		if shellPathPattern.MatchString(namedPath) {
			e.Hint = noExpansionHint
		}
		return "", "", e
	}
	if err != nil {
		return "", "", unreadableFileError(namedPath, err)
	}
	return namedPath, text, nil
}

// searchConfigFile reads the first file found in the usual places, the nearest first.
func (s Sources) searchConfigFile() (path, text string, _ *Error) {
	places := []string{defaultFileName}
	if xdg, _ := s.lookupEnv("XDG_CONFIG_HOME"); filepath.IsAbs(xdg) { // the XDG rule is to ignore relative ones
		places = append(places, filepath.Join(xdg, "holon", defaultFileName))
	} else if home, _ := s.lookupEnv("HOME"); home != "" {
		places = append(places, filepath.Join(home, ".config", "holon", defaultFileName))
	}
	for _, path := range append(places, filepath.Join(cmp.Or(s.Etc, "/etc"), "holon", defaultFileName)) {
		text, err := s.readFile(path)
		switch {
		case err == nil:
			return path, text, nil
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // HOME=/dev/null is usual for daemons
		case errors.Is(err, fs.ErrPermission) && !s.canStat(path): // somebody else's home, as sudo -u leaves it
		default: // a file that is there and cannot be read was meant to count
			return "", "", unreadableFileError(path, err)
		}
	}
	return "", "", nil
}

// canStat reports whether this user may know if there is such a file.
func (s Sources) canStat(path string) bool {
	_, err := os.Stat(s.resolvePath(path))
	return !errors.Is(err, fs.ErrPermission)
}

// resolvePath applies s.Dir to a relative path.
func (s Sources) resolvePath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(s.Dir, path)
}

// readFile returns the content of a file of up to MaxFile bytes. Its errors do not repeat the path.
func (s Sources) readFile(path string) (string, error) {
	var text []byte
	f, err := os.Open(s.resolvePath(path))
	if err == nil {
		defer func() { _ = f.Close() }() // it only read
		text, err = io.ReadAll(io.LimitReader(f, MaxFile+1))
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return "", pathErr.Err
	}
	if len(text) > MaxFile {
		return "", fmt.Errorf("the file is larger than %s", Bytes(MaxFile))
	}
	return string(text), err
}

func unreadableFileError(path string, err error) *Error {
	return &Error{Origin: Origin{Layer: FromFile, Name: path}, Message: "cannot read the file: " + err.Error()}
}
