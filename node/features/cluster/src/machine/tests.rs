//! Tests the readings on directories with samples of the kernel's files.

use super::*;

const MIB: u64 = 1 << 20;
/// A machine with 4 GiB, of which 1 GiB is in use, and three cores, which were busy for 1, 2 and 4 seconds.
const MACHINE: [(&str, &str); 3] = [
    ("proc/meminfo", "MemTotal:  4194304 kB\nMemFree:  9 kB\nMemAvailable:  3145728 kB\n"),
    ("proc/self/status", "Name:\tskep\nCpus_allowed:\t7\nCpus_allowed_list:\t0-2\n"),
    (
        "proc/stat",
        "cpu  650 10 10 2700 150 10 10 10 7 0\ncpu0 50 10 10 900 50 10 10 10 7 0\n\
         cpu1 200 0 0 900 50 0 0 0 0 0\ncpu2 400 0 0 900 50 0 0 0 0 0\nintr 5 0 0\n",
    ),
];
const MACHINE_CPU: Option<CpuTime> = Some(CpuTime { busy_s: 7.0, cores: 3.0 });

/// Reads CPU and memory from the files of [`MACHINE`] and these.
fn read(files: &[(&str, &str)]) -> (Option<CpuTime>, Option<Fill>) {
    let root = tempfile::tempdir().unwrap();
    for (path, content) in MACHINE.iter().chain(files) {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    let machine = Machine { root: root.path().to_owned() };
    (machine.cpu(), machine.memory())
}

fn mib(used: u64, total: u64) -> Option<Fill> {
    Some(Fill { used_bytes: used * MIB, total_bytes: total * MIB })
}

#[test]
fn groups_without_limits_leave_the_figures_of_the_machine() {
    let found = read(&[
        ("proc/self/cgroup", "4:memory:/\n2:cpu,cpuacct:/\n0::/\n"),
        ("sys/fs/cgroup/cpu.max", "max 100000\n"),
        ("sys/fs/cgroup/cpu.stat", "usage_usec 1\n"),
        ("sys/fs/cgroup/memory.max", "max\n"),
        ("sys/fs/cgroup/memory.current", "1\n"),
        ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n"),
        ("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"),
        ("sys/fs/cgroup/cpuacct/cpuacct.usage", "1\n"),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ("sys/fs/cgroup/memory/memory.usage_in_bytes", "1\n"),
    ]);
    assert_eq!(found, (MACHINE_CPU, mib(1024, 4096)));
}

#[test]
fn the_lowest_limit_of_version_2_applies_with_the_use_of_its_group() {
    let found = read(&[
        ("proc/self/cgroup", "0::/a.slice/skep.service\n"),
        ("sys/fs/cgroup/a.slice/cpu.max", "200000 100000\n"),
        ("sys/fs/cgroup/a.slice/cpu.stat", "usage_usec 9000000\n"),
        ("sys/fs/cgroup/a.slice/memory.max", "536870912\n"),
        ("sys/fs/cgroup/a.slice/memory.current", "419430400\n"),
        (
            "sys/fs/cgroup/a.slice/memory.stat",
            "anon 1\nfile 2\ninactive_file 104857600\nactive_file 52428800\n",
        ),
        ("sys/fs/cgroup/a.slice/skep.service/cpu.max", "50000 100000\n"),
        ("sys/fs/cgroup/a.slice/skep.service/cpu.stat", "usage_usec 2500000\nuser_usec 1\n"),
        ("sys/fs/cgroup/a.slice/skep.service/memory.max", "1073741824\n"),
        ("sys/fs/cgroup/a.slice/skep.service/memory.current", "1\n"),
    ]);
    assert_eq!(found, (Some(CpuTime { busy_s: 2.5, cores: 0.5 }), mib(250, 512)));
}

#[test]
fn a_container_of_version_1_finds_its_limits_at_the_root() {
    let found = read(&[
        ("proc/self/cgroup", "5:cpuset:/x\n4:memory:/docker/1f\n2:cpu,cpuacct:/docker/1f\n"),
        ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "150000\n"),
        ("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"),
        ("sys/fs/cgroup/cpuacct/cpuacct.usage", "3000000000\n"),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n"),
        ("sys/fs/cgroup/memory/memory.usage_in_bytes", "419430400\n"),
        (
            "sys/fs/cgroup/memory/memory.stat",
            "active_file 1\ntotal_inactive_file 104857600\ntotal_active_file 0\n",
        ),
    ]);
    assert_eq!(found, (Some(CpuTime { busy_s: 3.0, cores: 1.5 }), mib(300, 512)));
}

#[test]
fn only_allowed_cores_count_and_a_larger_quota_is_no_limit() {
    let (cpu, _) = read(&[
        ("proc/self/status", "Cpus_allowed_list:\t0,2-5\n"),
        ("proc/self/cgroup", "0::/\n"),
        ("sys/fs/cgroup/cpu.max", "800000 100000\n"),
        ("sys/fs/cgroup/cpu.stat", "usage_usec 1\n"),
    ]);
    assert_eq!(cpu, Some(CpuTime { busy_s: 5.0, cores: 2.0 }));
}

#[test]
fn files_of_another_format_give_no_figures() {
    let found = read(&[
        ("proc/stat", "cpu\ncpux 1\n"),
        ("proc/meminfo", "MemTotal: much\n"),
        ("proc/self/cgroup", "nonsense\n0::/\n"),
        ("sys/fs/cgroup/cpu.max", "1 0\n"),
        ("sys/fs/cgroup/cpu.stat", "usage_usec 1\n"),
    ]);
    assert_eq!(found, (None, None));
    assert_eq!(disk(Path::new("/no/such/directory")), None);
}
