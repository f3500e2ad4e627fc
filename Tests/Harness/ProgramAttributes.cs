using Xunit;

namespace AspireRedis.Harness;

/// <summary>Marks a test that needs a program. Without the program, the test is skipped, except in <c>.ci/run</c>.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class ProgramFactAttribute(RequiredProgram program) : FactAttribute
{
    public RequiredProgram Program => program;

    public override string? Skip => Programs.ReasonToSkip(program);
}

/// <inheritdoc cref="ProgramFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
public sealed class ProgramTheoryAttribute(RequiredProgram program) : TheoryAttribute
{
    public RequiredProgram Program => program;

    public override string? Skip => Programs.ReasonToSkip(program);
}
