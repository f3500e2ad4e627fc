namespace AspireRedis.Coordination;

/// <summary>Identifies the step or undo that a process needs, so that its message can wait like an event of an unknown type.</summary>
internal static class StepFormat
{
    public static EventFormat Of(string process, string step, bool isUndo)
        => new(process, EventFormat.MissingCode, isUndo ? $"the undo of the step '{step}'" : $"the step '{step}'");

    public static bool IsKnown(ProcessDefinition process, EventFormat format)
    {
        return process.Steps.Exists(
            step => format == Of(process.Name, step.Name, isUndo: false) || format == Of(process.Name, step.Name, step.HasUndo));
    }
}
