//! The command `tailcar`.

fn main() -> std::process::ExitCode {
    tailcar_cli::main()
}
