//! Calls beside broken links and full disks.
