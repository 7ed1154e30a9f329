//! Reads text out of files and web pages, in a process with limits.
