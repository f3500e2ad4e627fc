using System.Runtime.CompilerServices;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>Marks a test that needs a program. Without the program, the test is skipped, except in <c>.ci/run</c>.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class ProgramFactAttribute : FactAttribute
{
    public ProgramFactAttribute(RequiredProgram program, [CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line)
    {
        Program = program;
        Skip = Programs.ReasonToSkip(program);
    }

    public RequiredProgram Program { get; }
}

/// <inheritdoc cref="ProgramFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
public sealed class ProgramTheoryAttribute : TheoryAttribute
{
    public ProgramTheoryAttribute(RequiredProgram program, [CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line)
    {
        Program = program;
        Skip = Programs.ReasonToSkip(program);
    }

    public RequiredProgram Program { get; }
}
