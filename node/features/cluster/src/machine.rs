//! Reads the use of CPU, memory and disk from the kernel. The lowest limit of a control group of the process applies,
//! in version 1 or 2; without one, the figures are those of the machine.

use std::path::{Path, PathBuf};

#[cfg(test)]
mod tests;

/// Ticks per second in `/proc/stat`. `USER_HZ` is part of the kernel's ABI.
const TICKS_PER_S: f64 = 100.0;
/// Columns of `/proc/stat` in which a core is not free: user, nice, system, irq, softirq and steal.
const BUSY_COLUMNS: [usize; 6] = [0, 1, 2, 5, 6, 7];

/// The files of the kernel. A figure is `None` if its files are missing or have another format.
#[derive(Clone, Debug)]
pub struct Machine {
    root: PathBuf,
}

/// A reading of a counter of CPU time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CpuTime {
    pub(crate) busy_s: f64,
    /// Seconds that the counter can gain in a second.
    pub(crate) cores: f64,
}

/// The use of memory or of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fill {
    pub(crate) used_bytes: u64,
    pub(crate) total_bytes: u64,
}

impl Default for Machine {
    fn default() -> Self {
        Self { root: PathBuf::from("/") }
    }
}

impl Machine {
    /// The lowest memory limit of a control group of this process, if it is below the memory of the machine.
    #[must_use]
    pub fn memory_limit(&self) -> Option<u64> {
        self.group_memory().map(|fill| fill.total_bytes)
    }

    /// Bytes that the machine can give to programs without swapping.
    #[must_use]
    pub fn memory_available(&self) -> Option<u64> {
        self.meminfo("MemAvailable:")
    }

    /// The memory in use, without cached files, which the kernel drops when it needs room.
    pub(crate) fn memory(&self) -> Option<Fill> {
        self.group_memory().or_else(|| {
            let total_bytes = self.meminfo("MemTotal:")?;
            let used_bytes = total_bytes.saturating_sub(self.memory_available()?);
            Some(Fill { used_bytes, total_bytes })
        })
    }

    pub(crate) fn cpu(&self) -> Option<CpuTime> {
        let unified = self.groups("").into_iter().filter_map(|group| self.cpu_v2(&group));
        let separate = self.groups("cpu").into_iter().filter_map(|group| self.cpu_v1(&group));
        let all = self.machine_cpu().into_iter().chain(unified).chain(separate);
        all.min_by(|one, other| one.cores.total_cmp(&other.cores))
    }

    /// The time of all programs on the cores that this process may use.
    fn machine_cpu(&self) -> Option<CpuTime> {
        let status = self.read("proc/self/status")?;
        let allowed = field(&status, "Cpus_allowed_list:");
        let mut time = CpuTime { busy_s: 0.0, cores: 0.0 };
        for line in self.read("proc/stat")?.lines() {
            let Some((core, busy_ticks)) = core_ticks(line) else { continue };
            if allowed.is_none_or(|list| is_listed(list, core)) {
                time.busy_s += busy_ticks as f64 / TICKS_PER_S;
                time.cores += 1.0;
            }
        }
        (time.cores > 0.0).then_some(time)
    }

    fn cpu_v2(&self, group: &Path) -> Option<CpuTime> {
        let limit = self.control("", group, "cpu.max")?;
        let (quota, period) = limit.split_once(' ')?;
        let cores = cores(quota, period)?;
        let busy_us = number(field(&self.control("", group, "cpu.stat")?, "usage_usec")?)?;
        Some(CpuTime { busy_s: busy_us as f64 / 1e6, cores })
    }

    fn cpu_v1(&self, group: &Path) -> Option<CpuTime> {
        let quota = self.control("cpu", group, "cpu.cfs_quota_us")?;
        let cores = cores(&quota, &self.control("cpu", group, "cpu.cfs_period_us")?)?;
        let busy_ns = number(&self.control("cpuacct", group, "cpuacct.usage")?)?;
        Some(CpuTime { busy_s: busy_ns as f64 / 1e9, cores })
    }

    fn group_memory(&self) -> Option<Fill> {
        // Version 1 shows "unlimited" as a number that is larger than any memory.
        let machine_bytes = self.meminfo("MemTotal:")?;
        let mut fills = Vec::new();
        for files in [&MEMORY_V2, &MEMORY_V1] {
            let groups = self.groups(files.controller);
            fills.extend(groups.iter().filter_map(|group| self.memory_of(group, files)));
        }
        let limited = fills.into_iter().filter(|fill| fill.total_bytes < machine_bytes);
        limited.min_by_key(|fill| fill.total_bytes)
    }

    fn memory_of(&self, group: &Path, files: &MemoryFiles) -> Option<Fill> {
        let read = |name| self.control(files.controller, group, name);
        let total_bytes = number(&read(files.limit)?).filter(|&bytes| bytes > 0)?;
        let charged = number(&read(files.usage)?)?;
        let stat = read("memory.stat").unwrap_or_default();
        let cached: u64 = files.cached.iter().filter_map(|name| number(field(&stat, name)?)).sum();
        Some(Fill { used_bytes: charged.saturating_sub(cached), total_bytes })
    }

    /// The group of this process and all groups above it; the controller of version 2 has an empty name. A container
    /// may see its own group as the root, so that only the last path exists.
    fn groups(&self, controller: &str) -> Vec<PathBuf> {
        let text = self.read("proc/self/cgroup").unwrap_or_default();
        let own = text.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers.split(',').any(|name| name == controller).then_some(Path::new(path))
        });
        own.into_iter().flat_map(Path::ancestors).map(Path::to_owned).collect()
    }

    fn control(&self, controller: &str, group: &Path, file: &str) -> Option<String> {
        self.read(Path::new("sys/fs/cgroup").join(controller).join(group).join(file))
    }

    fn meminfo(&self, name: &str) -> Option<u64> {
        number(field(&self.read("proc/meminfo")?, name)?)?.checked_mul(1024)
    }

    fn read(&self, path: impl AsRef<Path>) -> Option<String> {
        std::fs::read_to_string(self.root.join(path)).ok()
    }
}

/// The names that one version of control groups has for the figures of memory.
struct MemoryFiles {
    controller: &'static str,
    limit: &'static str,
    usage: &'static str,
    /// The lines of `memory.stat` that count cached files.
    cached: [&'static str; 2],
}

const MEMORY_V2: MemoryFiles = MemoryFiles {
    controller: "",
    limit: "memory.max",
    usage: "memory.current",
    cached: ["active_file", "inactive_file"],
};

const MEMORY_V1: MemoryFiles = MemoryFiles {
    controller: "memory",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    cached: ["total_active_file", "total_inactive_file"],
};

/// The file system of a directory. As in `df`, the blocks that are reserved for root are not part of the total.
pub(crate) fn disk(directory: &Path) -> Option<Fill> {
    let stat = rustix::fs::statvfs(directory).ok()?;
    let used_bytes = stat.f_blocks.saturating_sub(stat.f_bfree).saturating_mul(stat.f_frsize);
    let total_bytes = used_bytes.saturating_add(stat.f_bavail.saturating_mul(stat.f_frsize));
    // Some file systems report no size.
    (total_bytes > 0).then_some(Fill { used_bytes, total_bytes })
}

/// The number and the busy ticks of the core that a line of `/proc/stat` is about.
fn core_ticks(line: &str) -> Option<(u64, u64)> {
    let (core, columns) = line.strip_prefix("cpu")?.split_once(' ')?;
    let columns: Vec<u64> = columns.split_whitespace().map_while(number).collect();
    Some((number(core)?, BUSY_COLUMNS.iter().filter_map(|&at| columns.get(at)).sum()))
}

/// Whether a list such as `0-3,8` has this core.
fn is_listed(list: &str, core: u64) -> bool {
    list.split(',').any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        number(first).zip(number(last)).is_some_and(|(first, last)| (first..=last).contains(&core))
    })
}

/// The cores that a quota allows; `None` for `max` and `-1`, which mean no limit.
fn cores(quota: &str, period: &str) -> Option<f64> {
    let positive = |text| number(text).filter(|&us| us > 0);
    Some(positive(quota)? as f64 / positive(period)? as f64)
}

/// The word after the name that begins a line.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        if words.next()? == name { words.next() } else { None }
    })
}

fn number(text: &str) -> Option<u64> {
    text.trim().parse().ok()
}
