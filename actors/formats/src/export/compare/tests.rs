//! Comparisons of small files.
