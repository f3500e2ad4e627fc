using System.Reflection;

namespace AspireRedis.Coordination.Tests.Fast.Transactions;

public sealed class StepTests
{
    [Fact]
    public void Next_build_does_not_take_a_stored_write_for_the_read_before_it()
    {
        // Methods of two assemblies stand for two builds.
        var (_, stored) = ReadThenWrite(typeof(StepTests));
        var (read, write) = ReadThenWrite(typeof(Step));

        Assert.Equal((false, true), (read.IsIn(stored.Label), write.IsIn(stored.Label)));

        static (Step Read, Step Write) ReadThenWrite(Type build)
        {
            using var scope = new Scope();
            var methods = build.GetMethods(BindingFlags.DeclaredOnly | BindingFlags.Instance | BindingFlags.Public);
            return (scope.NextStep("x", methods[0]), scope.NextStep("x", methods[^1]));
        }
    }

    private sealed class Scope() : StepScope("test", TimeSpan.Zero)
    {
        protected override string Identity => "work";
    }
}
