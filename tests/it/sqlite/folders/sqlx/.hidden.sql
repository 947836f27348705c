Not SQL: macOS leaves such files.
