//! Finds and kills the processes in which the emulator runs functions.
//!
//! Only a process whose parent is the emulator and whose environment names a function counts as a sandbox.
//! Both are checked again right before it is killed.

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sandbox {
    pub pid: u32,
    pub function: String,
}

#[derive(Clone, Copy, Debug)]
pub struct Sandboxes {
    emulator: u32,
}

impl Sandboxes {
    /// The sandboxes of the emulator with this process id.
    pub fn of(emulator: u32) -> Self {
        Self { emulator }
    }

    pub fn all(self) -> Vec<Sandbox> {
        let system = read(ProcessesToUpdate::All, UpdateKind::Never);
        let children = system.processes().values().filter(|process| self.is_live_child(process));
        let children: Vec<Pid> = children.map(Process::pid).collect();
        let system = read(ProcessesToUpdate::Some(&children), UpdateKind::Always);
        system.processes().values().filter_map(|process| self.look_at(process)).collect()
    }

    /// Returns whether it was still running.
    pub fn kill(self, sandbox: &Sandbox) -> bool {
        let pid = Pid::from_u32(sandbox.pid);
        let system = read(ProcessesToUpdate::Some(&[pid]), UpdateKind::Always);
        system
            .process(pid)
            .is_some_and(|process| self.look_at(process).as_ref() == Some(sandbox) && process.kill())
    }

    fn is_live_child(self, process: &Process) -> bool {
        process.parent() == Some(Pid::from_u32(self.emulator)) && process.status() != ProcessStatus::Zombie
    }

    fn look_at(self, process: &Process) -> Option<Sandbox> {
        let mut variables = process.environ().iter();
        let function =
            variables.find_map(|entry| entry.to_str()?.strip_prefix("AWS_LAMBDA_FUNCTION_NAME="))?;
        self.is_live_child(process)
            .then(|| Sandbox { pid: process.pid().as_u32(), function: function.to_owned() })
    }
}

fn read(processes: ProcessesToUpdate<'_>, environment: UpdateKind) -> System {
    let mut system = System::new().expect("sysinfo supports every system that the demo runs on");
    let details = ProcessRefreshKind::nothing().without_tasks().with_environ(environment);
    system.refresh_processes_specifics(processes, false, details);
    system
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};

    use super::*;

    /// Starts Python, because macOS hides the environment of its own programs, such as `sleep`.
    fn sleeper() -> std::process::Child {
        let mut child = Command::new("python3")
            .args(["-c", "import time; print(flush=True); time.sleep(60)"])
            .env("AWS_LAMBDA_FUNCTION_NAME", "news-consumer")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        // Between fork and exec, the child still has our own environment.
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        child
    }

    #[test]
    fn child_that_names_a_function_is_found_and_killed() {
        let mut child = sleeper();
        let sandboxes = Sandboxes::of(std::process::id());
        let sandbox = Sandbox { pid: child.id(), function: "news-consumer".to_owned() };

        assert!(sandboxes.all().contains(&sandbox));
        assert!(sandboxes.kill(&sandbox));
        assert!(!child.wait().unwrap().success());
        assert!(!sandboxes.kill(&sandbox));
    }

    #[test]
    fn child_of_somebody_else_is_never_killed() {
        let mut child = sleeper();
        let sandbox = Sandbox { pid: child.id(), function: "news-consumer".to_owned() };

        assert!(!Sandboxes::of(1).kill(&sandbox));
        assert_eq!(child.try_wait().unwrap(), None);
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn process_of_another_function_is_not_the_one_that_was_seen() {
        let mut child = sleeper();
        let sandbox = Sandbox { pid: child.id(), function: "relay".to_owned() };

        assert!(!Sandboxes::of(std::process::id()).kill(&sandbox));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
